// Fills in why a job was slow. The notes come from the driver's worker, which must not delay the page.
"use strict";

(function () {
  let asked = false;

  async function load() {
    const url = document.querySelector("[data-slow-source]")?.dataset.slowSource;
    if (!url || asked) return;
    asked = true; // the job has ended, so its notes do not change
    const response = await fetch(url, { cache: "no-store" }).catch(() => null);
    if (!response?.ok) return;
    const card = document.querySelector("#slow");
    for (const note of await response.json()) {
      const item = document.createElement("li");
      item.title = note.code;
      note.text.split("`").forEach((text, i) => {
        item.append(i % 2 ? Object.assign(document.createElement("code"), { textContent: text }) : text);
      });
      card.querySelector("ul").append(item);
      card.hidden = false;
    }
  }

  load();
  document.addEventListener("hearth:updated", load);
})();
