// The form for the proxy's fault rules, one per line. New rules only apply to connections that open later.

import { find } from "./element.js";

export class Faults {
  /** @type {HTMLTextAreaElement} */
  #rules = find("rules");
  #status = find("rules-status");
  #ask;

  /** @param {(event: string, payload?: object) => Promise<any>} ask */
  constructor(ask) {
    this.#ask = ask;
    find("faults").addEventListener("submit", (event) => {
      event.preventDefault();
      this.#apply();
    });
  }

  /** Loads the current rules. Keeps changes that have not been applied yet. */
  async show() {
    const { rules } = await this.#ask("faults");
    if (this.#rules.value === this.#rules.defaultValue) this.#rules.value = rules.join("\n");
    this.#rules.defaultValue = rules.join("\n");
  }

  async #apply() {
    const rules = this.#rules.value
      .split("\n")
      .map((rule) => rule.trim())
      .filter((rule) => rule !== "");
    // Count the rules in the server's reply and not the lines of the form, because some lines may be comments.
    const [atWork, error] = await this.#ask("setFaults", { rules }).then(
      (answer) => [answer.rules.length, null],
      (error) => [0, error],
    );
    this.#status.classList.toggle("error", error !== null);
    this.#rules.setAttribute("aria-invalid", `${error !== null}`);
    if (error !== null) return void (this.#status.textContent = error.message);
    this.#rules.defaultValue = this.#rules.value;
    this.#status.textContent =
      atWork === 0
        ? "No rules apply to new sockets."
        : `${atWork === 1 ? "One rule applies" : `${atWork} rules apply`} to new sockets.`;
  }
}
