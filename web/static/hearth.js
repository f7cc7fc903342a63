// Live updates. On each server-sent change event, refetch the page and replace the parts that
// differ. Falls back to polling if the event stream is unavailable.
"use strict";

(function () {
  const minGap = 1000; // minimum ms between refreshes
  const pollInterval = 5000; // also keeps displayed ages current
  // A log, an error or a costly page is not fetched again, so only its banner is refreshed.
  const still = !!document.querySelector("[data-log], [data-still]") && !document.querySelector("main [data-live]");
  let refreshing = false, wanted = false, last = Date.now(), source = null;

  // Say why the page is not current, or with "" that it is again.
  function status(problem) {
    document.querySelector("[data-offline]").textContent = problem;
    document.body.classList.toggle("stale", problem !== "");
  }

  // Highlight new and changed rows.
  function flash(before, after) {
    const old = new Map();
    for (const row of before.querySelectorAll("tr[id]")) old.set(row.id, row.dataset.v);
    if (old.size === 0) return;
    for (const row of after.querySelectorAll("tr[id]")) {
      if (old.get(row.id) !== row.dataset.v) row.classList.add("changed");
    }
  }

  // Reports whether the reader has scrolled up in the end of a log within part, or selected some of it.
  function beingRead(part) {
    const selection = getSelection();
    return [...part.querySelectorAll("[data-tail] pre")].some((pre) =>
      scrolledUp(pre) || (!selection.isCollapsed && selection.containsNode(pre, true)));
  }

  // Being away from the end is not enough, because a narrower window also moves the end out of view.
  function scrolledUp(pre) { return !atEnd(pre) && pre.scrollTop < Number(pre.dataset.top); }

  function scrollToEnd(pre) {
    pre.scrollTop = pre.scrollHeight;
    pre.dataset.top = pre.scrollTop;
  }

  function atEnd(pre) { return pre.scrollTop + pre.clientHeight >= pre.scrollHeight - 20; }

  function adopt(text) {
    const next = new DOMParser().parseFromString(text, "text/html");
    for (const part of document.querySelectorAll("[data-live]")) {
      const now = next.querySelector('[data-live="' + part.dataset.live + '"]');
      if (!now || now.outerHTML === part.dataset.was || beingRead(part)) continue;
      const was = now.outerHTML;
      flash(part, now);
      const fresh = document.importNode(now, true);
      fresh.dataset.was = was;
      const unfolded = part.querySelector("details[open]") && fresh.querySelector("details");
      if (unfolded) unfolded.open = true;
      part.replaceWith(fresh);
    }
    if (!still) document.title = next.title;
    document.dispatchEvent(new Event("hearth:updated"));
  }

  async function refresh() {
    if (document.hidden) { wanted = true; return; }
    if (refreshing) { wanted = true; return; }
    refreshing = true;
    wanted = false;
    await new Promise((done) => setTimeout(done, Math.max(0, last + minGap - Date.now())));
    try {
      const response = await fetch(still ? "/banner" : location.href, { headers: { Accept: "text/html" }, cache: "no-store" });
      if (response.status === 401) { location.reload(); return; }
      if (response.ok) {
        adopt(await response.text());
        status("");
      }
    } catch (e) {
      status(`The master is unreachable. This page was last updated at ${new Date(last).toISOString().slice(11, 19)} UTC.`);
    }
    if (!document.body.classList.contains("stale")) last = Date.now();
    refreshing = false;
    if (wanted) refresh();
  }

  function follow() {
    source = new EventSource("/events");
    let first = true;
    source.addEventListener("change", () => {
      if (first) { first = false; if (Date.now() - last < minGap) return; }
      refresh();
    });
    source.addEventListener("error", () => {
      refresh();
      if (source.readyState === EventSource.CLOSED) setTimeout(follow, 4 * pollInterval); // rejected at the stream limit
    });
  }

  // Poll for new log output and append it.
  function tail(box) {
    const keep = 512 * 1024, pre = document.querySelector("[data-log]"), range = document.querySelector("[data-range]");
    let next = Number(box.dataset.next), busy = false;
    pre.scrollTop = pre.scrollHeight;
    setInterval(async () => {
      if (!box.checked || busy || document.hidden) return;
      busy = true;
      try {
        const response = await fetch(box.dataset.follow + "?offset=" + next + "&limit=262144",
          { cache: "no-store", headers: { "Hearth-Log-Escape": "1" } });
        const after = Number(response.headers.get("Hearth-Log-Next"));
        if (response.ok && after > next) {
          const following = atEnd(pre);
          const text = pre.textContent + (await response.text());
          pre.textContent = text.length > keep ? text.slice(-keep) : text;
          next = after;
          if (range) range.textContent = "up to byte " + next.toLocaleString("en");
          const empty = document.querySelector("[data-empty]");
          if (empty) empty.remove();
          if (following) pre.scrollTop = pre.scrollHeight;
        }
        document.querySelector("[data-problem]").textContent = response.ok ? "" : "Cannot read new output.";
      } catch (e) {
        document.querySelector("[data-problem]").textContent = "Cannot read new output: the master is unreachable.";
      }
      busy = false;
    }, 1000);
  }

  // Keep the end of the log on a job's page current. One small read is in flight at a time, however often the
  // page refreshes. The log of a process that has exited is read once.
  async function showLogEnds() {
    const interval = 2000, afterError = 15000;
    const currentPart = () => document.querySelector('[data-live="log"]');
    currentPart().dataset.was = currentPart().outerHTML; // so that adopt keeps the text
    addEventListener("resize", () => {
      if (!beingRead(currentPart())) currentPart().querySelectorAll("pre").forEach(scrollToEnd);
    });
    for (;;) {
      const part = currentPart(), paused = beingRead(part);
      let pause = interval;
      part.classList.toggle("paused", paused);
      for (const stream of paused || document.hidden ? [] : part.querySelectorAll("[data-tail]:not([data-done])")) {
        const problem = await readLogEnd(part, stream);
        part.querySelector("[data-problem]").textContent = problem;
        if (problem) { pause = afterError; break; }
      }
      await new Promise((done) => setTimeout(done, pause));
    }
  }

  // Replace the text of one stream. Returns why that failed, or "".
  async function readLogEnd(part, stream) {
    const bytes = 8192, pre = stream.querySelector("pre");
    let response, text;
    try {
      response = await fetch(stream.dataset.tail + "?offset=-" + bytes + "&limit=" + bytes,
        { cache: "no-store", headers: { "Hearth-Log-Escape": "1" } });
      const isError = response.headers.get("Content-Type") === "application/json";
      text = isError ? (await response.json()).error.message : await response.text();
    } catch (e) {
      return "Cannot read the log: the master is unreachable.";
    }
    if (response.status === 401 || response.status === 403) { // each refusal is audited
      for (const each of part.querySelectorAll("[data-tail]")) each.dataset.done = "";
    }
    if (!response.ok) return "Cannot read the log: " + text;
    if (beingRead(part)) return "";
    const end = response.headers.get("Hearth-Log-Next");
    if (end !== stream.dataset.end) {
      const cutOffLine = Number(end) > bytes ? /^.*\n(?=.)/ : /^/;
      pre.textContent = text.replace(cutOffLine, "");
      stream.dataset.end = end;
      stream.hidden = text === "";
      scrollToEnd(pre);
    }
    if ("exited" in stream.dataset) stream.dataset.done = "";
    const empty = part.querySelector("[data-empty]");
    empty.hidden = part.querySelector("[data-tail]:not([hidden])") !== null;
    if (!part.querySelector("[data-tail]:not([data-end])")) empty.textContent = empty.dataset.empty;
    return "";
  }

  // Keep the progress on a job's page current. Like the log, it comes from a worker, which must not delay the page.
  async function showProgress() {
    const currentPart = () => document.querySelector('[data-live="progress"]');
    currentPart().dataset.was = currentPart().outerHTML; // so that adopt keeps the text
    for (;;) {
      const part = currentPart();
      if (part.dataset.source && !document.hidden) {
        try {
          const response = await fetch(part.dataset.source + "?limit=1024", { cache: "no-store" });
          if (response.status === 401 || response.status === 403) delete part.dataset.source; // each refusal is audited
          const line = response.ok ? await response.text() : "";
          part.textContent = line && "Progress: " + line;
        } catch (e) {
          part.textContent = ""; // refresh reports the unreachable master
        }
      }
      await new Promise((done) => setTimeout(done, 2000));
    }
  }

  document.addEventListener("submit", (event) => {
    const question = event.target.dataset.confirm;
    if (question && !confirm(question)) event.preventDefault();
  });

  const box = document.querySelector("[data-follow]");
  if (box) tail(box);
  if (!document.querySelector("[data-live]")) return;
  if (still) { setInterval(refresh, pollInterval); return; }
  follow();
  if (document.querySelector('[data-live="log"]')) showLogEnds();
  if (document.querySelector('[data-live="progress"]')) showProgress();
  setInterval(refresh, pollInterval);
  document.addEventListener("visibilitychange", () => { if (!document.hidden) refresh(); });
})();
