// The dialog for exporting, importing and deleting the recording. All users of the inspector share the same recording.

import { confirm } from "./confirm.js";
import { element, find } from "./element.js";
import { counted } from "./figures.js";

/** How long the exported data stays available for the browser's download. */
const DOWNLOAD_MS = 60_000;

/**
 * Reads a file as text in the encoding of its byte order mark. `Blob.text` would always use UTF-8.
 * @param {File} file
 * @returns {Promise<string>}
 */
const textOf = (file) =>
  new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve(String(reader.result));
    reader.onerror = () => reject(reader.error);
    reader.readAsText(file);
  });

export class Recording {
  /** @type {HTMLDialogElement} */
  #dialog = find("recording");
  #status = find("recording-status");
  #handlers;

  /**
   * @param {object} handlers
   * @param {(event: string, payload?: object) => Promise<any>} handlers.ask
   * @param {() => {query: string, connection?: number}} handlers.chosen returns the current filter and connection,
   * which select what is exported
   * @param {() => void} handlers.changed the recording was replaced or deleted
   */
  constructor(handlers) {
    this.#handlers = handlers;
    find("recording-open").addEventListener("click", () => this.open());
    find("export").addEventListener("submit", (event) => {
      event.preventDefault();
      this.#tell(() => this.#export(event.target));
    });
    find("import").addEventListener("change", (event) => this.#tell(() => this.#import(event.target)));
    find("forget").addEventListener("click", () => this.#tell(() => this.#forget()));
  }

  open() {
    const { query, connection } = this.#handlers.chosen();
    const sockets = connection === undefined ? "all sockets" : `socket ${connection}`;
    find("exported").textContent =
      query === "" ? `All frames of ${sockets}.` : `Frames of ${sockets} that match the filter: ${query}`;
    this.#status.textContent = "";
    this.#dialog.showModal();
  }

  /** Runs an action and shows its result. @param {() => Promise<string>} act */
  async #tell(act) {
    const [words, isWrong] = await act().then(
      (words) => [words, false],
      (error) => [error.message, true],
    );
    this.#status.classList.toggle("error", isWrong);
    this.#status.textContent = words;
  }

  /** @param {EventTarget | null} form */
  async #export(form) {
    const format = new FormData(/** @type {HTMLFormElement} */ (form)).get("format");
    const parts = [];
    let part;
    do {
      // The server sends the file in parts. `next` in each reply is the offset of the following part; the last has
      // none.
      part = await this.#handlers.ask("export", { format, ...this.#handlers.chosen(), next: part?.next });
      parts.push(part.text);
    } while (part.next !== undefined && part.next !== null);
    const { name, mime } = part;
    const href = URL.createObjectURL(new Blob(parts, { type: mime }));
    element("a", { href, download: name }).click();
    setTimeout(() => URL.revokeObjectURL(href), DOWNLOAD_MS);
    return `${name} is in your downloads.`;
  }

  /** @param {EventTarget | null} field */
  async #import(field) {
    const input = /** @type {HTMLInputElement} */ (field);
    const [file] = input.files ?? [];
    if (!file) return "";
    input.value = "";
    const { connections } = await this.#handlers.ask("import", { text: await textOf(file) });
    this.#handlers.changed();
    const read = Array.isArray(connections) ? connections.length : connections;
    return `${counted(read, "socket")} read from ${file.name}.`;
  }

  async #forget() {
    const title = "Forget all frames?";
    const text =
      "This removes them, and the closed sockets, for everybody who uses the inspector. Recording continues.";
    if (!(await confirm({ title, text, action: "Forget" }))) return "";
    await this.#handlers.ask("clear");
    this.#handlers.changed();
    return "All frames are forgotten.";
  }
}
