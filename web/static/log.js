// The log viewer. The master renders each part of a log as rows; see templates/log.html and logrows.go. This script
// joins the parts as the reader scrolls, and adds colors, folds and the search. It only ever sets text, never HTML.
"use strict";

var module = {}; // anser.js, which runs next, exports itself to this

document.addEventListener("DOMContentLoaded", () => {
  // The page keeps about maxRows rows, however large the log is.
  const maxRows = 10000, maxHighlights = 2000, minFoldedFrames = 4;
  const nearEdge = 400; // pixels from the top or the bottom at which the next part is loaded
  const viewer = document.querySelector(".viewer"), pre = viewer.querySelector("[data-log]"), rows = pre.children;
  const part = (selector) => viewer.querySelector(selector), option = (name) => part(`[name="${name}"]`);
  const older = part("#older"), newer = part("#newer"), search = option("q"), status = part("output"), follow = option("follow");
  const offsetOf = (row) => Number(row.dataset.at), numberLink = (row) => row.querySelector("a");
  const numberOf = (row) => Number(row && numberLink(row).dataset.n); // NaN if it is not known
  const atEnd = () => pre.scrollTop + pre.clientHeight >= pre.scrollHeight - 20;
  const hasSelection = () => !getSelection().isCollapsed && getSelection().containsNode(pre, true);
  let matches = [], searches = 0;

  // Tasks that change the rows run one after another. An error is shown until a task succeeds.
  let queue = Promise.resolve();
  function inTurn(task) {
    const show = (text) => { if (part("[data-problem]").textContent !== text) part("[data-problem]").textContent = text; };
    return (queue = queue.then(task).then(() => show(""), (e) => show("Cannot read the log: " + e.message)));
  }

  async function get(path, parameters) {
    const response = await fetch(`${pre.dataset.log}${path}?${new URLSearchParams(parameters)}`, {
      headers: { Accept: "text/html" }, cache: "no-store", signal: AbortSignal.timeout(30000),
    }).catch(() => { throw new Error("the master is unreachable."); });
    if (response.status === 401) location.reload(); // shows the login form
    if (response.status === 403) delete pre.dataset.growing; // each refusal is audited
    if (response.ok) return response;
    const text = await response.text();
    throw new Error(new DOMParser().parseFromString(text, "text/html").querySelector(".center p")?.textContent ?? text);
  }

  // Returns the viewer of the page with these parameters.
  async function load(parameters) {
    const page = new DOMParser().parseFromString(await (await get("", parameters)).text(), "text/html").querySelector(".viewer");
    if (!page.querySelector("pre")) throw new Error(page.textContent);
    return page;
  }

  function takeStart(page) {
    pre.dataset.from = page.querySelector("pre").dataset.from;
    for (const selector of ["#older", "[data-truncated]"]) part(selector).hidden = page.querySelector(selector).hidden;
  }

  function takeEnd(page) {
    const { next, growing } = page.querySelector("pre").dataset;
    pre.dataset.next = next;
    pre.toggleAttribute("data-growing", growing !== undefined);
    for (const selector of ["#newer", "[data-unfinished]"]) part(selector).hidden = page.querySelector(selector).hidden;
  }

  function show(page) {
    pre.replaceChildren(...page.querySelector("pre").children);
    takeStart(page);
    takeEnd(page);
    decorate();
  }

  async function append() {
    const page = await load({ offset: pre.dataset.next, joined: "" }), fresh = [...page.querySelector("pre").children];
    if (!page.querySelector("[data-truncated]").hidden) return show(page); // the rows in between were deleted
    const following = follow.checked && atEnd() && !hasSelection(), last = pre.lastElementChild;
    if (last && fresh[0]?.dataset.at === last.dataset.at) { // it was unfinished
      if (fresh[0].textContent === last.textContent && fresh[0].dataset.open === last.dataset.open) {
        fresh.shift();
      } else {
        numberLink(fresh[0]).replaceWith(numberLink(last));
        if (last.id) fresh[0].id = last.id;
        last.remove();
      }
    }
    takeEnd(page);
    if (fresh.length === 0) return describe();
    pre.append(...fresh);
    decorate(() => {
      if (rows.length <= maxRows || hasSelection()) return;
      const fromBottom = pre.scrollHeight - pre.scrollTop;
      const unseen = [...rows].slice(0, -maxRows).filter((row) => following || row.offsetTop < pre.scrollTop);
      if (unseen.length === 0) return;
      while (rows[0] !== unseen.at(-1)) rows[0].remove();
      pre.dataset.from = rows[0].dataset.at;
      older.hidden = false;
      pre.scrollTop = pre.scrollHeight - fromBottom;
    });
    if (following) pre.scrollTop = pre.scrollHeight;
  }

  async function prepend() {
    const page = await load({ before: pre.dataset.from, joined: "" }), fromBottom = pre.scrollHeight - pre.scrollTop;
    pre.prepend(...page.querySelector("pre").children);
    takeStart(page);
    decorate(() => {
      pre.scrollTop = pre.scrollHeight - fromBottom;
      while (rows.length > maxRows && !hasSelection()) {
        pre.dataset.next = pre.lastElementChild.dataset.at;
        pre.lastElementChild.remove();
        newer.hidden = false;
      }
    });
  }

  // Loads the parts beside what is in view. If nearly all rows are hidden, it stops when the page is full, because
  // each further part would push out the other end.
  async function fill() {
    for (let parts = 0; parts < 8; parts++) {
      if (rows.length >= maxRows && pre.scrollHeight < 4 * (pre.clientHeight + nearEdge)) return;
      if (!older.hidden && pre.scrollTop < nearEdge) await prepend();
      else if (!newer.hidden && pre.scrollHeight - pre.scrollTop - pre.clientHeight < nearEdge) await append();
      else return;
    }
  }

  // Brings all that depends on neighboring rows up to date. trim may remove rows, once their heights are final.
  function decorate(trim) {
    const all = [...rows];
    all.forEach((row, i) => paint(row, all[i - 1]));
    number(all);
    fold(all);
    trim?.();
    highlight();
    describe();
  }

  // A color lasts beyond its line, so each row keeps the codes that are still in effect at its end.
  function paint(row, previous) {
    if (row.codes !== undefined) return;
    row.codes = "";
    if (!row.dataset.colored && !previous?.codes) return;
    const text = (previous?.codes ?? "") + (row.dataset.colored ? JSON.parse(row.dataset.colored) : row.textContent);
    const pieces = module.exports.ansiToJson(text);
    if (pieces.at(-1).was_processed) row.codes = text.match(/\x1b\[[\d;]*m/g).slice(-16).join("");
    row.replaceChildren(...pieces.filter((piece) => piece.content).map(styled), numberLink(row));
  }

  // hearth.css keeps a color's hue, and adapts its lightness to the theme.
  function styled({ content, fg, bg, decorations }) {
    const span = document.createElement("span");
    span.textContent = content;
    span.className = decorations.map((name) => "ansi-" + name).join(" ");
    for (const [name, color] of [["fg", fg], ["bg", bg]].filter(([, color]) => color)) {
      span.classList.add("ansi-" + name);
      span.style.setProperty("--" + name, `rgb(${color})`);
    }
    return span;
  }

  // Continues the line numbers in both directions from any row that has one.
  function number(all) {
    const known = all.findIndex((row) => numberOf(row)), step = (row) => ("open" in row.dataset ? 0 : 1);
    if (known < 0) return;
    for (let i = known; i > 0; i--) numberLink(all[i - 1]).dataset.n = numberOf(all[i]) - step(all[i - 1]);
    for (let i = known + 1; i < all.length; i++) numberLink(all[i]).dataset.n ??= numberOf(all[i - 1]) + step(all[i - 1]);
  }

  // Hides all but the first frame of each stack trace behind a button, unless the reader has unfolded it.
  function fold(all) {
    for (let start = 0, end; start < all.length; start = end + 1) {
      for (end = start; all[end]?.classList.contains("frame");) end++;
      if (end - start < minFoldedFrames) continue;
      const [first, ...rest] = all.slice(start, end);
      let button = first.querySelector("button");
      if (!button) {
        button = first.appendChild(document.createElement("button"));
        button.ariaExpanded = "false";
      }
      button.dataset.frames = rest.length;
      if (rest.some((row) => row.id)) button.ariaExpanded = "true";
      for (const row of rest) {
        row.querySelector("button")?.remove(); // it was the first, before an older part came
        row.classList.toggle("folded", button.ariaExpanded === "false");
      }
    }
  }

  function describe() {
    const growing = "growing" in pre.dataset, first = numberOf(rows[0]), format = (n) => n.toLocaleString("en");
    older.search = "before=" + pre.dataset.from;
    newer.search = "offset=" + pre.dataset.next;
    follow.parentElement.hidden = !growing;
    part("[data-empty]").hidden = rows.length > 0;
    if (!growing) part("[data-empty]").textContent = part("[data-empty]").textContent.replace(" yet", "");
    let range = "";
    if (first) range = `Lines ${format(first)} to ${format(numberOf(pre.lastElementChild))}`;
    else if (rows.length > 0) range = `From byte ${format(offsetOf(rows[0]))}. Lines are numbered only when you come from the start.`;
    if (part("[data-range]").textContent !== range) part("[data-range]").textContent = range;
  }

  // Marks the matches without changing the rows, so that a match may span several colors.
  function highlight() {
    const pattern = new RegExp(search.value.replace(/[\\^$.*+?()[\]{}|/]/g, "\\$&"), "giu"), ranges = [];
    matches = search.value ? [...rows].filter((row) => row.textContent.search(pattern) >= 0) : [];
    const current = matches.indexOf(part("#line")), center = current >= 0 ? current : matches.findIndex(isBelowTop);
    const from = Math.max(0, center - maxHighlights / 2);
    for (const row of matches.slice(from, from + maxHighlights)) {
      for (const match of [...row.textContent.matchAll(pattern)].slice(0, 100)) {
        const range = new Range();
        range.setStart(...positionIn(row, match.index));
        range.setEnd(...positionIn(row, match.index + match[0].length));
        ranges.push(range);
      }
    }
    CSS.highlights?.set("match", new Highlight(...ranges.slice(0, 10 * maxHighlights)));
    const scope = older.hidden && newer.hidden ? "" : " in this part";
    const count = current >= 0 ? `${current + 1} of ${matches.length}` : `${matches.length} ${matches.length === 1 ? "line" : "lines"}`;
    status.value = search.value && count + scope;
  }

  function positionIn(row, index) {
    const texts = document.createTreeWalker(row, NodeFilter.SHOW_TEXT);
    for (texts.nextNode(); index > texts.currentNode.length; texts.nextNode()) index -= texts.currentNode.length;
    return [texts.currentNode, index];
  }

  function isBelowTop(row) { return row.offsetTop >= pre.scrollTop; }

  // Makes a row the one that the address of the page links to.
  function choose(row) {
    part("#line")?.removeAttribute("id");
    row.id = "line";
    follow.checked = false;
    history.replaceState(null, "", `?${new URLSearchParams({ line: row.dataset.at, ...(search.value && { q: search.value }) })}#line`);
    decorate();
  }

  function reveal(row) {
    choose(row);
    pre.scrollTop = row.offsetTop - pre.clientHeight / 3;
  }

  // Asks the master for the nearest match from an offset, and goes there. Without text, it looks for an error. It
  // returns false if there is none. The reader ends a long search by typing, or by starting another.
  async function findOnMaster(text, direction, offset, turn) {
    for (let found = { next: offset }; found.next !== undefined;) {
      status.value = `Searching at ${Math.round(found.next / 2 ** 20)} MiB…`;
      found = await (await get("/find", { q: text, [direction]: found.next })).json();
      if (turn !== searches) return true;
      if (found.at === undefined) continue;
      const isLoaded = found.at >= Number(pre.dataset.from) && found.at < Number(pre.dataset.next);
      if (!isLoaded) show(await load({ line: found.at }));
      reveal([...rows].findLast((row) => offsetOf(row) <= found.at));
      return true;
    }
    return false;
  }

  // Goes to the next or the previous matching line in the whole log, and wraps around at its ends.
  async function step(forward, turn) {
    const text = search.value, current = part("#line");
    if (!text || turn !== searches) return;
    const follows = (row) => (current ? offsetOf(row) > offsetOf(current) : isBelowTop(row));
    const loaded = forward ? matches.find(follows) : matches.findLast((row) => row !== current && !follows(row));
    if (loaded) return reveal(loaded);
    let found;
    if (forward) {
      found = !newer.hidden && await findOnMaster(text, "offset", pre.dataset.next, turn) || await findOnMaster(text, "offset", 0, turn);
    } else {
      const size = async () => Number((await load({ joined: "" })).querySelector("#newer").getAttribute("href").split("=")[1]);
      found = !older.hidden && await findOnMaster(text, "before", pre.dataset.from, turn) || await findOnMaster(text, "before", await size(), turn);
    }
    if (!found) status.value = "No match";
  }

  function startStep(forward) {
    const turn = searches;
    inTurn(() => step(forward, turn));
  }

  async function jumpToEnd() {
    show(await load({}));
    pre.scrollTop = pre.scrollHeight;
  }

  // A process may write faster than the page can read. The page then skips to the end.
  async function poll() {
    const readerIsBehind = () => !atEnd() || hasSelection();
    if (!follow.checked || !("growing" in pre.dataset) || readerIsBehind() && rows.length > 2 * maxRows) return;
    await append();
    for (let parts = 0; !newer.hidden && follow.checked && !readerIsBehind(); parts++) {
      if (parts === 3) return jumpToEnd();
      await append();
    }
  }

  search.addEventListener("input", () => {
    searches++;
    highlight();
  });
  // Enter submits the form by way of its first submit button, which is that of the next match.
  let shift = false;
  search.addEventListener("keydown", (event) => { shift = event.shiftKey && event.key === "Enter"; });
  search.form.addEventListener("submit", (event) => {
    if (event.submitter?.id !== "next-match") return;
    event.preventDefault();
    startStep(!shift);
    shift = false;
  });
  part("#previous-match").addEventListener("click", () => startStep(false));
  part("#first-error").addEventListener("click", () => {
    const turn = ++searches;
    inTurn(async () => { if (!await findOnMaster("", "offset", 0, turn)) status.value = "No error found"; });
  });
  follow.addEventListener("change", () => follow.checked && inTurn(jumpToEnd));
  pre.addEventListener("click", (event) => {
    const row = event.target.closest("[data-at]");
    if (event.target.matches("button")) {
      event.target.ariaExpanded = event.target.ariaExpanded === "true" ? "false" : "true";
      fold([...rows]);
    } else if (event.target.matches("a") && !event.ctrlKey && !event.metaKey) {
      event.preventDefault();
      choose(row);
    }
  });
  let fillQueued = false;
  function queueFill() {
    if (fillQueued) return;
    fillQueued = true;
    inTurn(fill).then(() => { fillQueued = false; });
  }
  // A narrower window wraps more lines, which must not move a reader away from the end.
  let wasAtEnd = false;
  pre.addEventListener("scroll", () => {
    wasAtEnd = atEnd();
    queueFill();
  }, { passive: true });
  addEventListener("resize", () => { if (wasAtEnd) pre.scrollTop = pre.scrollHeight; });

  // Each option is a class of the viewer, and lasts across pages. A change keeps the reader's place.
  for (const box of ["hide-info", "fold", "wrap"].map(option)) {
    box.checked = (localStorage["log-" + box.name] ?? String(box.checked)) === "true";
    viewer.classList.toggle(box.name, box.checked);
    box.addEventListener("change", () => {
      const staysAtEnd = atEnd(), below = [...rows].slice(Math.max(0, [...rows].findIndex(isBelowTop)));
      localStorage["log-" + box.name] = box.checked;
      viewer.classList.toggle(box.name, box.checked);
      pre.scrollTop = (staysAtEnd ? null : below.find((row) => row.offsetParent))?.offsetTop ?? pre.scrollHeight;
      queueFill();
    });
  }

  viewer.querySelectorAll("[data-scripted]").forEach((element) => { element.hidden = false; });
  decorate();
  if (part("#line")) reveal(part("#line"));
  else if ("atTail" in pre.dataset) pre.scrollTop = pre.scrollHeight;
  queueFill();
  (async () => {
    for (;;) {
      await new Promise((done) => setTimeout(done, 1000));
      if (!document.hidden && follow.checked && "growing" in pre.dataset) await inTurn(poll);
    }
  })();
});
