// Live updates. On each server-sent change event, refetch the page and replace the parts that
// differ. Falls back to polling if the event stream is unavailable.
"use strict";

(function () {
  const minGap = 1000; // minimum ms between refreshes
  const pollInterval = 5000; // also keeps displayed ages current
  let refreshing = false, wanted = false, last = 0, source = null, streaming = false;

  function status(kind, text) {
    const dot = document.querySelector("[data-status]");
    if (!dot) return;
    dot.className = "live " + kind;
    dot.title = text;
    dot.setAttribute("aria-label", text);
    document.body.classList.toggle("stale", kind === "off");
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

  function adopt(text) {
    const next = new DOMParser().parseFromString(text, "text/html");
    for (const part of document.querySelectorAll("[data-live]")) {
      const now = next.querySelector('[data-live="' + part.dataset.live + '"]');
      if (!now || now.outerHTML === part.dataset.was) continue;
      const was = now.outerHTML;
      flash(part, now);
      const fresh = document.importNode(now, true);
      fresh.dataset.was = was;
      part.replaceWith(fresh);
    }
    document.title = next.title;
    document.dispatchEvent(new Event("hearth:updated"));
  }

  async function refresh() {
    if (document.hidden) { wanted = true; return; }
    if (refreshing) { wanted = true; return; }
    refreshing = true;
    wanted = false;
    await new Promise((done) => setTimeout(done, Math.max(0, last + minGap - Date.now())));
    try {
      const response = await fetch(location.href, { headers: { Accept: "text/html" }, cache: "no-store" });
      if (response.status === 401) { location.reload(); return; }
      if (response.ok) {
        adopt(await response.text());
        status("on", streaming ? "live updates" : "polling");
      }
    } catch (e) {
      status("off", "master unreachable; last updated " + new Date(last).toLocaleTimeString());
    }
    if (!document.body.classList.contains("stale")) last = Date.now();
    refreshing = false;
    if (wanted) refresh();
  }

  function follow() {
    source = new EventSource("/events");
    let first = true;
    source.addEventListener("open", () => { streaming = true; });
    source.addEventListener("change", () => {
      if (first) { first = false; if (Date.now() - last < minGap) { status("on", "live updates"); return; } }
      refresh();
    });
    source.addEventListener("error", () => {
      streaming = false;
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
          const atEnd = pre.scrollTop + pre.clientHeight >= pre.scrollHeight - 20;
          const text = pre.textContent + (await response.text());
          pre.textContent = text.length > keep ? text.slice(-keep) : text;
          next = after;
          if (range) range.textContent = "up to byte " + next.toLocaleString("en");
          const empty = document.querySelector("[data-empty]");
          if (empty) empty.remove();
          if (atEnd) pre.scrollTop = pre.scrollHeight;
        }
        status(response.ok ? "on" : "off", response.ok ? "following log" : "log unavailable");
      } catch (e) {
        status("off", "master unreachable");
      }
      busy = false;
    }, 1000);
  }

  document.addEventListener("submit", (event) => {
    const question = event.target.dataset.confirm;
    if (question && !confirm(question)) event.preventDefault();
  });

  const box = document.querySelector("[data-follow]");
  if (box) { tail(box); return; }
  if (!document.querySelector("[data-live]")) return;
  last = Date.now();
  status("on", "live updates");
  follow();
  setInterval(refresh, pollInterval);
  document.addEventListener("visibilitychange", () => { if (!document.hidden) refresh(); });
})();
