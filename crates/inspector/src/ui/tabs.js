// Tabs that show one of several panels. Arrow keys move between them. Each tab has its name in `data-name`.

export class Tabs {
  #list;
  #changed;

  /**
   * @param {HTMLElement} list of buttons with the role `tab` and a `data-name`
   * @param {(name: string, isAsked: boolean) => void} changed
   */
  constructor(list, changed) {
    this.#list = list;
    this.#changed = changed;
    list.addEventListener("click", (event) => {
      const tab = /** @type {HTMLElement} */ (event.target).closest("[role=tab]");
      if (tab instanceof HTMLElement) this.choose(tab.dataset.name ?? "");
    });
    list.addEventListener("keydown", (event) => this.#handleKey(event));
  }

  /** The visible tabs. */
  get #tabs() {
    return [...this.#list.querySelectorAll("[role=tab]")]
      .filter((tab) => tab instanceof HTMLElement && !tab.hidden)
      .map((tab) => /** @type {HTMLElement} */ (tab));
  }

  /**
   * Chooses a tab, or the first one if the name is unknown.
   * @param {string} name
   * @param {boolean} [isAsked] whether the user asked for it
   */
  choose(name, isAsked = true) {
    const chosen = this.#tabs.find((tab) => tab.dataset.name === name) ?? this.#tabs[0];
    for (const tab of this.#tabs) {
      tab.setAttribute("aria-selected", `${tab === chosen}`);
      tab.tabIndex = tab === chosen ? 0 : -1;
    }
    if (chosen) this.#changed(chosen.dataset.name ?? "", isAsked);
  }

  /** @param {KeyboardEvent} event */
  #handleKey(event) {
    const tabs = this.#tabs;
    const at = tabs.indexOf(/** @type {HTMLElement} */ (document.activeElement));
    /** @type {Record<string, number>} */
    const targets = {
      ArrowRight: (at + 1) % tabs.length,
      ArrowLeft: (at + tabs.length - 1) % tabs.length,
      Home: 0,
      End: tabs.length - 1,
    };
    const target = tabs[targets[event.key] ?? -1];
    if (!target) return;
    event.preventDefault();
    this.choose(target.dataset.name ?? "");
    target.focus();
  }
}
