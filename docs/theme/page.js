// Improves a page: colours and buttons for code, tables that fit, the reader's place in the contents, and keys.
//
// The scripts of the theme are not modules, because a page that was opened from the disk may not load modules.

(() => {
  /** @param {HTMLElement} code */
  function improveCode(code) {
    const highlighter = Reflect.get(window, "hljs");
    const language = code.className.match(/language-(\w+)/)?.[1];
    if (language && highlighter.getLanguage(language)) highlighter.highlightBlock(code);
    // A keyboard must be able to scroll long lines.
    code.tabIndex = 0;
    if (!navigator.clipboard) return;
    const button = Object.assign(document.createElement("button"), { textContent: "Copy", ariaLive: "polite" });
    button.onclick = async () => {
      button.textContent = await navigator.clipboard.writeText(code.textContent).then(() => "Copied", () => "Failed");
    };
    button.onblur = button.onpointerleave = () => button.replaceChildren("Copy");
    code.after(button);
  }

  /**
   * Prepares a table to be shown as a list of labelled blocks. Some browsers then forget that it is a table, unless its
   * elements have roles.
   * @param {HTMLTableElement} table
   */
  function labelCells(table) {
    const labels = Array.from(table.rows[0]?.cells ?? [], (cell) => cell.textContent);
    table.role = "table";
    for (const group of table.children) group.role = "rowgroup";
    for (const row of table.rows) {
      row.role = "row";
      for (const cell of [...row.cells]) {
        cell.role = cell.matches("th") ? "columnheader" : "cell";
        cell.dataset.label = labels[cell.cellIndex];
        cell.classList.toggle("long", cell.textContent.length > 50);
        if (cell.matches("th:empty")) cell.outerHTML = '<td role="cell"></td>';
      }
    }
  }

  /** @param {HTMLTableElement[]} tables */
  function fitTables(tables) {
    for (const table of tables) table.classList.remove("stacked");
    const tooWide = tables.filter((table) => table.offsetWidth > (table.parentElement?.clientWidth ?? 0));
    for (const table of tooWide) table.classList.add("stacked");
  }

  /** Marks this page in the contents, and lists its sections there. */
  function showPlace() {
    const contents = /** @type {HTMLElement} */ (document.querySelector("#the-contents"));
    // Some hosts leave `.html` out of an address.
    const name = (/** @type {{ pathname: string }} */ { pathname }) => pathname.replace(/(index)?(\.html)?$/, "");
    const link = [...contents.querySelectorAll("a")].find((link) => name(link) === name(location));
    if (!link) return;
    link.ariaCurrent = "page";
    const sections = Object.assign(document.createElement("ol"), { className: "sections" });
    for (const { id, textContent } of document.querySelectorAll("article h2")) {
      const item = sections.appendChild(document.createElement("li"));
      item.append(Object.assign(document.createElement("a"), { href: `#${id}`, textContent }));
    }
    sections.onclick = () => contents.hidePopover();
    link.after(sections);
    const reveal = () => contents.scrollTo(0, link.offsetTop - contents.clientHeight / 3);
    contents.addEventListener("toggle", (event) => event.newState === "open" && reveal());
    reveal();
  }

  document.querySelectorAll(/** @type {"code"} */ ("pre > code")).forEach(improveCode);
  const tables = [...document.querySelectorAll("table")];
  tables.forEach(labelCells);
  fitTables(tables);
  addEventListener("resize", () => fitTables(tables));
  showPlace();

  addEventListener("keydown", (event) => {
    if (event.altKey || event.ctrlKey || event.metaKey || document.activeElement?.closest("form, pre")) return;
    if (event.key === "?") document.querySelector("dialog")?.showModal();
    const links = document.querySelectorAll(/** @type {"a"} */ (".neighbours a"));
    if (!event.shiftKey) [...links].find((link) => link.ariaKeyShortcuts === event.key)?.click();
  });
})();
