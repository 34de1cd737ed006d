// The dialog for exporting, importing and deleting the recording. All users of the inspector share the same recording.

import { confirm } from "./confirm.js";
import { element, find } from "./element.js";
import { counted } from "./figures.js";

/** How long the exported data stays available for the browser's download. */
const DOWNLOAD_MS = 60_000;

/** The size of the pieces in which a file is uploaded. */
const PIECE_BYTES = 1 << 20;

/**
 * Reads a piece of a file as base64. The server decodes the bytes, so that it reads the same files as the command line.
 * @param {Blob} piece
 * @returns {Promise<string>}
 */
const base64Of = (piece) =>
  new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve(String(reader.result).split(",")[1] ?? "");
    reader.onerror = () => reject(new Error(`The browser cannot read the file: ${reader.error?.message}`));
    reader.readAsDataURL(piece);
  });

/**
 * Says what was imported, and what is missing.
 * @param {import("./protocol.js").Imported} imported
 * @param {string} name of the file
 */
function describeImport({ connections, missingConnections, missingFrames, cutInLine }, name) {
  const sentences = [`${counted(connections, "socket")} read from ${name}.`];
  if (cutInLine) sentences.push(`The file is incomplete: it ends within the entry in line ${cutInLine}.`);
  const missing = [
    ...(missingConnections > 0 ? [counted(missingConnections, "socket")] : []),
    ...(missingFrames > 0 ? [counted(missingFrames, "frame")] : []),
  ];
  if (missing.length > 0) {
    sentences.push(`${missing.join(" and ")} did not fit within this inspector's limits.`);
    sentences.push('To see everything, open the file with "wingbeat inspect FILE".');
  }
  return sentences.join(" ");
}

export class Recording {
  /** @type {HTMLDialogElement} */
  #dialog = find("recording");
  #status = find("recording-status");
  /** The last action. The server keeps only one export and one import for a page, so actions must not overlap. */
  #acting = Promise.resolve();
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

  /** Runs an action after those before it have ended, and shows its result. @param {() => Promise<string>} act */
  #tell(act) {
    this.#acting = this.#acting.then(act).then(
      (words) => this.#show(words),
      (error) => this.#show(error.message, true),
    );
  }

  /** @param {string} words @param {boolean} [isError] */
  #show(words, isError = false) {
    this.#status.classList.toggle("error", isError);
    this.#status.textContent = words;
    this.#status.scrollIntoView({ block: "nearest" });
  }

  /** @param {EventTarget | null} form */
  async #export(form) {
    const format = new FormData(/** @type {HTMLFormElement} */ (form)).get("format");
    this.#show("Exporting…");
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
    let imported;
    let before = 0;
    do {
      this.#show(`Importing ${file.name}… ${Math.floor((before / (file.size || 1)) * 100)} %`);
      const piece = file.slice(before, before + PIECE_BYTES);
      const after = file.size - before - piece.size;
      imported = await this.#handlers.ask("import", { base64: await base64Of(piece), before, after });
      before += piece.size;
    } while (before < file.size);
    this.#handlers.changed();
    return describeImport(imported, file.name);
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
