// Connects a Yjs document to the room, and keeps its edits until the room has saved them.

import { Socket } from "phoenix";
import { PhoenixChannelProvider } from "y-phoenix-channel";
import * as Y from "yjs";
import { QuietAwareness } from "./cursors.js";
import { hasCopy, keepCopy, keepDraft, readDraft, showCopies } from "./drafts.js";
import { edit, freeze, showAlert, showPeople, showStatus } from "./view.js";

/** The close code for a message that is too large for the server to read (RFC 6455, §7.4.1). */
const TOO_LARGE = 1009;

/** The page notices a silent network after two heartbeats. */
const HEARTBEAT_MS = 15_000;
/**
 * The answer to a heartbeat waits behind a text that is loading. The server needs a heartbeat every 60 s. So the
 * largest text, of 3 MB, needs a link of about 70 KB/s.
 */
const LOADING_HEARTBEAT_MS = 45_000;

// A hidden tab must also save the edits that it made offline. @types/phoenix lacks that option.
const options = { heartbeatIntervalMs: HEARTBEAT_MS, reconnectWhenHidden: true };
const socket = new Socket("/socket", options);
socket.connect();

/** One document and its channel. It lasts through lost connections, until the room refuses it. */
class Session {
  doc = new Y.Doc();
  text = this.doc.getText("text");
  /** The number of edits that the user has made, and how many of them the room has saved. */
  edits = 0;
  saved = 0;
  isEditable = false;

  /** @param {import("./drafts.js").Draft} [draft] the document from before a reload */
  constructor(draft) {
    const { doc } = this;
    const awareness = new QuietAwareness(doc);
    if (draft) Y.applyUpdate(doc, draft.update);
    // With BroadcastChannel, tabs would also exchange edits that the room has refused.
    const provider = new PhoenixChannelProvider(socket, "text:team", doc, { awareness, disableBc: true });
    this.provider = provider;
    this.edits = draft?.unsaved ?? 0;
    showPeople(awareness);
    // An empty document must first get the room's text. With edits of its own, it would pass for another edition.
    if (draft) this.#startEditing();

    doc.on("update", (_, origin) => origin !== provider && this.#handleEdit());
    provider.on("status", ({ status }) => {
      if (status !== "connected") return;
      awareness.refresh();
      Object.assign(socket, { heartbeatIntervalMs: LOADING_HEARTBEAT_MS });
    });
    provider.on("sync", (isSynced) => this.#handleSync(isSynced));
    provider.channel?.on("saved", ({ edits }) => this.#handleSaved(edits));
    // The room kicks a document that it refuses. After an outage, the kick can come without the event `refused`.
    provider.channel?.onClose(() => {
      if (provider.shouldConnect) startOver();
    });
    provider.channel?.on("phx_reply", ({ response }) => {
      if (response?.reason === "too many people") showAlert("Too many people are here. You can join when one leaves.");
    });
    this.#showStatus();
  }

  get unsaved() {
    return this.edits - this.saved;
  }

  /** Stores the document for the next load of this tab, if it has unsaved edits. */
  keep() {
    keepDraft(this.unsaved > 0 ? { unsaved: this.unsaved, update: Y.encodeStateAsUpdate(this.doc) } : undefined);
  }

  close() {
    freeze();
    this.provider.destroy();
    this.doc.destroy();
  }

  #startEditing() {
    this.isEditable = true;
    edit(this.text, this.provider.awareness);
    showCopies(this.text.toString());
  }

  #handleEdit() {
    this.edits += 1;
    // With earlier unsaved edits, the page already waits for `saved`, and asks again then.
    if (this.unsaved === 1) this.#askToConfirm();
    this.#showStatus();
  }

  /** @param {boolean} isSynced */
  #handleSync(isSynced) {
    if (isSynced) Object.assign(socket, { heartbeatIntervalMs: HEARTBEAT_MS });
    if (isSynced) showAlert("");
    if (isSynced && !this.isEditable) this.#startEditing();
    this.#askToConfirm();
    this.#showStatus();
  }

  /** @param {number} edits */
  #handleSaved(edits) {
    this.saved = edits;
    if (this.unsaved === 0) this.keep();
    this.#askToConfirm();
    this.#showStatus();
  }

  #askToConfirm() {
    // Without a connection, the push would be queued, and reach the room before the edits that it is about.
    const isOnline = this.provider.synced && socket.isConnected();
    if (isOnline && this.unsaved > 0) this.provider.channel?.push("confirm", { edits: this.edits });
  }

  #showStatus() {
    if (this.provider.synced) showStatus(this.unsaved > 0 ? "Saving" : "Connected", this.unsaved);
    else showStatus(this.isEditable ? "Reconnecting" : "Connecting", this.unsaved);
  }
}

let session = new Session(readDraft());

/** Replaces a document that the room does not take. If it has unsaved edits, the user gets a copy of its text. */
function startOver() {
  if (session.unsaved > 0) keepCopy(session.text.toString());
  keepDraft(undefined);
  session.close();
  session = new Session();
}

socket.onClose(({ code }) => {
  if (code === TOO_LARGE) startOver();
});

// Browsers hide a page before they reload it, and before they drop it from memory.
document.addEventListener("visibilitychange", () => document.hidden && session.keep());
window.addEventListener("pagehide", () => session.keep());
window.addEventListener("beforeunload", (event) => {
  if (session.unsaved > 0 || hasCopy()) event.preventDefault();
});
