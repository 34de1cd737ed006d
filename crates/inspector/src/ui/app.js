// The inspector's page: creates its parts and connects them. The list of sockets is at the side, frames are in the
// middle, details of the open item below. After each reconnect, `handleJoined` loads everything again.

import { Address } from "./address.js";
import { stateOf } from "./connection.js";
import { Detail } from "./detail.js";
import { element, find } from "./element.js";
import { Faults } from "./faults.js";
import { keepFocus } from "./focus.js";
import { Frames } from "./frames.js";
import { Held } from "./held.js";
import { listen } from "./keys.js";
import { Link } from "./link.js";
import { Opened } from "./opened.js";
import { Poll } from "./poll.js";
import { showRates } from "./rates.js";
import { Recording } from "./recording.js";
import { findToken, keepToken } from "./session.js";
import { pathOf, Sockets } from "./sockets.js";
import { Tabs } from "./tabs.js";
import { Topics } from "./topics.js";

/** @typedef {import("./protocol.js").Welcome} Welcome */

/** How long a notice is visible. */
const NOTICE_MS = 6000;
const STATES = { connecting: "Connecting", open: "Connected", lost: "Reconnecting", refused: "Needs a token" };

const address = new Address();
const { view } = address;
/** `null` while the page waits for a token. @type {Link | null} */
let link = null;
/** Whether the page shows a file, which gets no new frames. */
let isOver = false;

/** @param {string} event @param {object} [payload] @returns {Promise<any>} */
const ask = async (event, payload) => {
  if (!link) throw new Error("There is no connection yet.");
  return link.ask(event, payload);
};

/** Announces a text to screen readers. @param {string} words */
const tell = (words) => void (find("news").textContent = words);

/** @type {ReturnType<typeof setTimeout> | undefined} */
let fading;
/** Shows the result of an action for a while. Screen readers announce it, too. @param {string} words */
const notify = (words) => {
  find("notice").textContent = words;
  clearTimeout(fading);
  fading = setTimeout(() => (find("notice").textContent = ""), NOTICE_MS);
};

const detail = new Detail(() => {
  opened.handleClosed();
  frames.focus();
});

const frames = new Frames(address, {
  ask,
  news: tell,
  closed: () => detail.close(),
  chosen: (line, isAsked) => {
    if (isAsked || detail.isOpen) opened.row(line);
  },
});

const sockets = new Sockets(view.connection, { chosen: choose });
const opened = new Opened({
  detail,
  address,
  lines: frames.lines,
  ask,
  tell: notify,
  connection: (id) => sockets.get(id),
});
const topics = new Topics({
  chosen: (id) => {
    tabs.choose("frames");
    choose(id);
  },
  filtered: (topic) => {
    tabs.choose("frames");
    frames.filter.text = `topic:"${topic.replace(/["\\]/g, "\\$&")}"`;
  },
});
const faults = new Faults(ask);
const held = new Held(ask);
const recording = new Recording({
  ask,
  chosen: () => ({ query: view.filter, ...(view.connection === null ? {} : { connection: view.connection }) }),
  changed: () => {
    frames.restart();
    polls.sockets.now();
  },
});

const polls = {
  sockets: new Poll(async () => {
    const connections = await ask("connections");
    sockets.update(connections);
    find("http-clients").hidden = !connections.hasHttpClients;
    showChosen();
  }),
  held: new Poll(async () => {
    if (await held.refresh()) notify("A message is held. Open Faults to pass it on or drop it.");
  }),
  topics: new Poll(async () => topics.update((await ask("topics")).topics)),
  rates: new Poll(async () => {
    const chosen = view.connection === null ? {} : { connection: view.connection };
    find("rates-of").textContent = view.connection === null ? "Rates" : `Rates of socket ${view.connection}`;
    const statistics = await ask("statistics", chosen);
    // Leave out the current second: it is incomplete, and would look like a drop in traffic.
    showRates(statistics, isOver ? null : Date.now() / 1000 - 1, (connection, number) => {
      tabs.choose("frames");
      opened.frame(connection, number);
    });
  }),
};

const tabs = new Tabs(find("tabs"), (name, isAsked) => {
  if (isAsked) showSide(false);
  for (const panel of document.querySelectorAll("[data-panel]")) {
    if (panel instanceof HTMLElement) panel.hidden = panel.dataset.panel !== name;
  }
  for (const poll of /** @type {const} */ (["topics", "rates"])) {
    if (poll === name) polls[poll].start();
    else polls[poll].stop();
  }
  if (name === "faults") faults.show().catch(() => {});
  address.change({ tab: name });
});

// This section handles the connection to the server.

/** @param {string | null} token */
function connect(token) {
  showState("connecting");
  link = new Link(token, { joined: handleJoined, lost: handleLost, refused: askForToken });
}

function handleLost() {
  if (link) showState("lost");
}

/** @param {Welcome} welcome */
function handleJoined(welcome) {
  opened.can = welcome.can;
  isOver = welcome.source === "file";
  frames.isOver = isOver;
  find("follow").hidden = isOver;
  find("pause").hidden = isOver;
  frames.filter.keys = welcome.keys;
  find("title").textContent = welcome.title;
  document.title = `${welcome.title} · Inspector`;
  find("tab-faults").hidden = !welcome.can.faults;
  drawKeys(welcome.keys);
  showState("open");
  tabs.choose(view.tab, false);
  frames.restart();
  polls.sockets.start();
  if (welcome.can.faults) polls.held.start();
  if (!detail.isOpen) opened.reopen();
}

/** @param {keyof typeof STATES} state */
function showState(state) {
  const shown = find("state");
  if (shown.dataset.state === state) return;
  shown.dataset.state = state;
  shown.textContent = STATES[state];
}

/** Asks the user for the access token. Called if the page has none or a wrong one. */
function askForToken() {
  link = null;
  showState("refused");
  /** @type {HTMLDialogElement} */
  const dialog = find("door");
  find("door-error").textContent = findToken() === null ? "" : "The inspector does not accept this token.";
  if (!dialog.open) dialog.showModal();
}

find("door").addEventListener("submit", (event) => {
  const token = `${new FormData(/** @type {HTMLFormElement} */ (event.target)).get("token")}`.trim();
  keepToken(token);
  connect(token);
});
// The page is useless without a token, and a browser lets a page cancel only the first Escape.
find("door").addEventListener("close", () => {
  if (!link) askForToken();
});

// The following code shows the frames of the connection that the user has chosen in the list of sockets.

/** @param {number | null} id of a connection; `null` for all */
function choose(id) {
  showSide(false);
  if (id === view.connection) return;
  detail.close();
  sockets.chosen = id;
  frames.look(id);
  showChosen();
  if (view.tab === "rates") polls.rates.now();
}

/** Shows above the frames which socket they belong to. */
function showChosen() {
  const connection = sockets.get(view.connection);
  find("chosen").hidden = view.connection === null;
  find("chosen-name").textContent = connection
    ? `${connection.id} ${pathOf(connection.url)}`
    : `${view.connection ?? ""}`;
  find("send").hidden = !connection || stateOf(connection) !== "open" || !(opened.can.toClient || opened.can.toServer);
}

find("about").addEventListener("click", () => view.connection !== null && opened.connection(view.connection));
find("send").addEventListener("click", () => opened.composer(view.connection));
find("all").addEventListener("click", () => choose(null));

// Help, menu and keyboard shortcuts.

/** Fills the help for filters with the server's keys. @param {Welcome["keys"]} keys */
function drawKeys(keys) {
  const use = (/** @type {string} */ example) => () => {
    /** @type {HTMLDialogElement} */ (find("filters")).close();
    frames.filter.text = example;
  };
  find("filter-keys").replaceChildren(
    ...keys.map(({ name, about, example, choices }) =>
      element(
        "tr",
        element("th", { scope: "row", class: "code" }, name),
        element(
          "td",
          about,
          ...(choices.length > 0
            ? [element("span", { class: "hint" }, ` ${choices.map((choice) => choice.name).join(", ")}`)]
            : []),
        ),
        element("td", element("button", { type: "button", class: "link code", click: use(example) }, example)),
      ),
    ),
  );
}

find("filter-help").addEventListener("click", () => /** @type {HTMLDialogElement} */ (find("filters")).showModal());

/**
 * Opens or closes the list of sockets on a narrow page. It covers the frames, which are inert while it is open.
 * @param {boolean} open
 */
function showSide(open) {
  find("side").classList.toggle("open", open);
  find("menu").setAttribute("aria-expanded", `${open}`);
  find("main").inert = open;
}

find("menu").addEventListener("click", () => showSide(!find("side").classList.contains("open")));
find("side").addEventListener("keydown", (event) => {
  if (event.key !== "Escape" || !find("side").classList.contains("open")) return;
  showSide(false);
  find("menu").focus();
});
matchMedia("(max-width: 56rem)").addEventListener("change", () => showSide(false));

/** Returns a function that opens the tab "frames", then calls `act`. @param {() => void} act @returns {() => void} */
const inFrames = (act) => () => {
  tabs.choose("frames");
  act();
};

listen([
  ["/", "Go to the filter", inFrames(() => frames.filter.focus())],
  [
    "s",
    "Search the sockets",
    () => {
      if (find("menu").offsetParent) showSide(true);
      sockets.focus();
    },
  ],
  ["f", "Go to the frames", inFrames(() => frames.focus())],
  ["p", "Pause or continue", () => frames.togglePause()],
  ["e", "The next error", inFrames(() => frames.chooseError(1))],
  ["E", "The previous error", inFrames(() => frames.chooseError(-1))],
  ["x", "Export, import, forget", () => recording.open()],
]);

// A restarted server prints a URL that differs only in its token. A browser does not load such a URL again.
addEventListener("hashchange", () => {
  if (location.hash.includes("token=")) location.reload();
});
keepFocus(["#side.open #sockets", "#detail-title", "#grid", ".panel"]);
connect(findToken());
