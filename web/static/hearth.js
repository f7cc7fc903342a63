// Live updates. A visible page fetches itself again, and idiomorph updates each [data-live] element in place.
//
// Pages poll, and hold no connection in between. A browser opens only six connections to a host, so a stream for
// each tab would block the seventh.
"use strict";

(function () {
  // All times are in ms. The pause between two refreshes grows with their duration, which relieves a busy master.
  const shortestPause = 1000, longestPause = 5000, pauseFactor = 10;
  const staleAfter = 5000, requestTimeout = 30000;
  const silence = "the master does not respond", unreachable = "the master is unreachable";
  // A log, an error or a costly page is not fetched again, so only its banner is refreshed.
  const still = !!document.querySelector("[data-log], [data-still]") && !document.querySelector("main [data-live]");
  let updatedAt = new Date();

  const get = (url, headers) => fetch(url, { headers, cache: "no-store", signal: AbortSignal.timeout(requestTimeout) });
  const getLog = (url, offset, limit) => get(`${url}?offset=${offset}&limit=${limit}`, { "Hearth-Log-Escape": "1" });
  const isRefusal = (response) => response.status === 401 || response.status === 403;

  // Calls step while the tab is visible, first after pause, and then after the pause that step returns.
  async function repeat(pause, step) {
    for (;;) {
      await new Promise((done) => {
        const timer = setTimeout(wake, pause);
        function wake() {
          if (document.hidden) return;
          clearTimeout(timer);
          document.removeEventListener("visibilitychange", wake);
          done();
        }
        document.addEventListener("visibilitychange", wake);
      });
      pause = await step();
    }
  }

  // Writing the same text again would drop a selection, and make a screen reader repeat it.
  function setText(element, text) {
    if (element.textContent !== text) element.textContent = text;
  }

  function hasSelection(element) { return !getSelection().isCollapsed && getSelection().containsNode(element, true); }

  // Say why the page is not current, or with "" that it is. Unlike disabled, aria-disabled leaves a button its focus.
  function setStale(cause) {
    const since = updatedAt.toISOString().slice(0, 19).replace("T", " ");
    setText(document.querySelector("[data-offline]"), cause && `This page has not been updated since ${since} UTC, because ${cause}.`);
    document.body.classList.toggle("stale", cause !== "");
    document.body.classList.toggle("unreachable", cause === silence || cause === unreachable);
    for (const link of document.querySelectorAll(".others a")) link.href = new URL(link.href).origin + location.pathname + location.search;
    const blocked = cause !== "" || document.querySelector("[data-form-key]:not([hidden])");
    for (const button of document.querySelectorAll('main form[method="post"] button')) button.ariaDisabled = blocked ? "true" : null;
  }

  // A browser sends the session cookie to every port of a host, but only the port of the login has its form key.
  async function checkFormKey(notice) {
    const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(localStorage.formKey ?? ""));
    notice.hidden = [...new Uint8Array(digest)].map((b) => b.toString(16).padStart(2, "0")).join("") === notice.dataset.formKey;
    notice.querySelector("a").search = new URLSearchParams({ next: location.pathname + location.search });
    setStale("");
  }

  function causeOf(status) {
    if (status === 403) return "you may no longer see it";
    if (status === 404) return "what it shows no longer exists";
    if (status === 429) return "the master is busy";
    return `the master responds with the error ${status}`;
  }

  async function refresh() {
    const began = performance.now();
    const overdue = setTimeout(setStale, staleAfter, silence);
    try {
      const response = await get(still ? "/banner" : location.href, { Accept: "text/html" });
      const text = await response.text();
      if (response.status === 401) location.reload(); // shows the login form
      if (response.ok) {
        update(new DOMParser().parseFromString(text, "text/html"));
        updatedAt = new Date();
      }
      setStale(response.ok ? "" : causeOf(response.status));
      if (!response.ok) return longestPause;
    } catch (e) {
      setStale(e.name === "TimeoutError" ? silence : unreachable);
    } finally {
      clearTimeout(overdue);
    }
    return still ? longestPause : Math.min(longestPause, Math.max(shortestPause, pauseFactor * (performance.now() - began)));
  }

  function update(next) {
    const selection = getSelection(), focused = document.activeElement;
    const endsOf = (s) => [s.anchorNode, s.anchorOffset, s.focusNode, s.focusOffset];
    const ends = selection.isCollapsed ? [] : endsOf(selection);
    const callbacks = {
      beforeNodeMorphed(old, fresh) {
        if (old.nodeType === Node.TEXT_NODE) return !ends.includes(old); // such as a selected age
        // This script fills in an element with data-keep, which stays until the server gives it another key.
        return !old.dataset?.keep || old.dataset.keep !== fresh.dataset.keep;
      },
      beforeAttributeUpdated: (name, element) => name !== "open" && !(name === "class" && element.matches(".log")),
    };
    for (const part of document.querySelectorAll("[data-live]")) {
      const fresh = next.querySelector(`[data-live="${part.dataset.live}"]`);
      if (!fresh || beingRead(part)) continue;
      const versions = new Map([...part.querySelectorAll("tr[data-v]")].map((row) => [row.id, row.dataset.v]));
      Idiomorph.morph(part, fresh, { callbacks });
      if (versions.size > 0) part.querySelectorAll("tr[data-v]").forEach((row) => versions.get(row.id) === row.dataset.v || flash(row));
    }
    // A row that moves within its list keeps its nodes, but the browser takes the focus and the selection from them.
    if (focused?.isConnected && focused !== document.activeElement) focused.focus({ preventScroll: true });
    const moved = ends.some((end, i) => end !== endsOf(selection)[i]);
    const holds = (node, offset) => node.isConnected && offset <= (node.length ?? node.childNodes.length);
    if (moved && holds(ends[0], ends[1]) && holds(ends[2], ends[3])) selection.setBaseAndExtent(...ends);
    if (!still) document.title = next.title;
    document.dispatchEvent(new Event("hearth:updated"));
  }

  // Highlight a new or changed row.
  function flash(row) {
    if (matchMedia("(prefers-reduced-motion: reduce)").matches) return;
    row.animate({ backgroundColor: getComputedStyle(row).getPropertyValue("--flash"), offset: 0 }, { duration: 2000, easing: "ease-out" });
  }

  // Reports whether the reader has scrolled up in the end of a log within part, or selected some of it.
  function beingRead(part) {
    return [...part.querySelectorAll("[data-tail] pre")].some((pre) => scrolledUp(pre) || hasSelection(pre));
  }

  // Being away from the end is not enough, because a narrower window also moves the end out of view.
  function scrolledUp(pre) { return !atEnd(pre) && pre.scrollTop < Number(pre.dataset.top); }

  function scrollToEnd(pre) {
    pre.scrollTop = pre.scrollHeight;
    pre.dataset.top = pre.scrollTop;
  }

  function atEnd(pre) { return pre.scrollTop + pre.clientHeight >= pre.scrollHeight - 20; }

  // Keep the end of the log on a job's page current. One small read is in flight at a time, however often the
  // page refreshes. The log of a process that has exited is read once.
  function showLogEnds(part) {
    const interval = 2000, afterError = 15000;
    addEventListener("resize", () => {
      if (!beingRead(part)) part.querySelectorAll("pre").forEach(scrollToEnd);
    });
    repeat(0, async () => {
      if (part.classList.toggle("paused", beingRead(part))) return interval;
      for (const stream of part.querySelectorAll("[data-tail]:not([data-done])")) {
        const problem = await readLogEnd(part, stream);
        if (!stream.isConnected) break;
        setText(part.querySelector("[data-problem]"), problem);
        if (problem) return afterError;
      }
      return interval;
    });
  }

  // Replace the text of one stream. Returns why that failed, or "".
  async function readLogEnd(part, stream) {
    const bytes = 8192, url = stream.dataset.tail, exited = !!part.querySelector("[data-exited]");
    let response, text;
    try {
      response = await getLog(url, -bytes, bytes);
      const isError = response.headers.get("Content-Type") === "application/json";
      text = isError ? (await response.json()).error.message : await response.text();
    } catch (e) {
      return "Cannot read the log: the master is unreachable.";
    }
    if (!stream.isConnected || stream.dataset.tail !== url) return ""; // the page now shows another process
    if (isRefusal(response)) { // each refusal is audited
      for (const each of part.querySelectorAll("[data-tail]")) each.dataset.done = "";
    }
    if (!response.ok) return "Cannot read the log: " + text;
    if (beingRead(part)) return "";
    const end = response.headers.get("Hearth-Log-Next"), pre = stream.querySelector("pre");
    if (end !== stream.dataset.end) {
      const cutOffLine = Number(end) > bytes ? /^.*\n(?=.)/ : /^/;
      pre.textContent = text.replace(cutOffLine, "");
      stream.dataset.end = end;
      stream.hidden = text === "";
      scrollToEnd(pre);
    }
    if (exited) stream.dataset.done = "";
    const empty = part.querySelector("[data-empty]");
    empty.hidden = part.querySelector("[data-tail]:not([hidden])") !== null;
    if (!part.querySelector("[data-tail]:not([data-end])")) {
      setText(empty, response.headers.get("Hearth-Log-Missing") ?? (exited ? "No output." : "No output yet."));
    }
    return "";
  }

  // Keep the progress on a job's page current. Like the log, it comes from a worker, which must not delay the page.
  function showProgress(part) {
    repeat(0, async () => {
      const url = part.dataset.source;
      if (!url) return 2000;
      let line = "";
      try {
        const response = await get(url + "?limit=1024");
        if (response.ok) line = await response.text();
        if (isRefusal(response)) delete part.dataset.source; // each refusal is audited
      } catch (e) {
        // refresh reports the unreachable master
      }
      if (!hasSelection(part)) setText(part, line && part.dataset.source === url ? "Progress: " + line : "");
      return 2000;
    });
  }

  document.addEventListener("submit", (event) => {
    const question = event.target.dataset.confirm;
    if (event.target.querySelector("[aria-disabled]") || (question && !confirm(question))) event.preventDefault();
  });
  // After Back, the browser may show this page as it was left, with a filter that belongs to the next one.
  addEventListener("pageshow", (event) => {
    if (event.persisted) document.querySelectorAll("form.filter").forEach((form) => form.reset());
  });

  if (crypto.subtle) document.querySelectorAll("[data-form-key]").forEach(checkFormKey);
  document.querySelectorAll('[data-live="log"]').forEach(showLogEnds);
  document.querySelectorAll('[data-live="progress"]').forEach(showProgress);
  if (document.querySelector("[data-live]")) repeat(still ? longestPause : shortestPause, refresh);
})();
