// A pipeline's grid is one stop for the Tab key. The arrow keys move between its cells, and Escape returns to them.
"use strict";

(function () {
  const grid = document.querySelector(".grid-scroll");
  const entry = () => grid.querySelector("td a:not([tabindex])");

  grid.addEventListener("keydown", (event) => {
    const cell = event.target.closest("td");
    const move = { ArrowLeft: [0, -1], ArrowRight: [0, 1], ArrowUp: [-1, 0], ArrowDown: [1, 0] }[event.key];
    if (!cell || !move || event.altKey || event.metaKey) return;
    event.preventDefault();
    const row = cell.closest("tbody").rows[cell.parentElement.sectionRowIndex + move[0]];
    row?.cells[cell.cellIndex + move[1]]?.querySelector("td > a")?.focus();
  });
  document.getElementById("cell").addEventListener("keydown", (event) => {
    if (event.key === "Escape") entry()?.focus();
  });

  // A narrow screen starts at the selected due time, or at the latest one.
  function showEntry() {
    if (entry()) grid.scrollLeft += Math.max(0, entry().getBoundingClientRect().right + 40 - grid.getBoundingClientRect().right);
  }
  new ResizeObserver(showEntry).observe(grid);
})();
