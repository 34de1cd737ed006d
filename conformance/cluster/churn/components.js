// The components of a page. They report what they get to their views.

import { LIBRARIES } from "../../packages/package/react.js";
import { CHAT } from "./backend.js";

/** @typedef {import("./view.js").View} View */
/** @typedef {{view: View, page: import("./page.js").Page}} Props */

const { Presence, useEffect, usePresence, useSendQueue, useSocket, useTopic } = LIBRARIES[19];

/** @param {View} view @param {Partial<View>} rendered */
function useReport(view, rendered) {
  useEffect(() => void Object.assign(view, rendered));
}

/** Loads its data, and then follows the changes. @param {Props} props */
export function List({ view }) {
  const { error } = useTopic(view.topic, { onLoad: view.fetch.bind(view), on: { note: view.handleNote.bind(view) } });
  useReport(view, { error });
}

/** Shows the last messages of a topic with history. @param {Props} props */
export function Inbox({ view }) {
  const { error } = useTopic(view.topic, { history: { last: 5 }, onLoad: view.clear.bind(view), on: { note: view.handleNote.bind(view) } });
  useReport(view, { error });
}

/** Shows the presence list, and may set the user's state. @param {Props & {state?: number}} props */
export function People({ view, state }) {
  useReport(view, usePresence(view.topic, { state }));
}

/** Uses a channel without the hooks, as other frameworks do, and creates its `Presence` only after the join. @param {Props} props */
export function Widget({ view }) {
  const socket = useSocket();
  useEffect(() => {
    const channel = socket.channel(view.topic);
    /** @type {any} */
    let presence;
    let isMounted = true;
    view.users = [];
    view.error = { reason: "not joined" };
    const handleJoined = () => {
      handleError(null);
      setTimeout(() => {
        if (presence || !isMounted) return;
        presence = new Presence(channel);
        presence.onSync(() => {
          view.users = presence.list((/** @type {string} */ id, /** @type {object} */ entry) => ({ ...entry, id }));
        });
      }, 50);
    };
    const handleError = (/** @type {View["error"]} */ error) => {
      if (isMounted) view.error = error;
    };
    channel.onClose(() => handleError({ reason: "closed" }));
    // The list needs no messages, so a gap doesn't matter.
    channel.onLoad(() => {});
    channel.join().receive("ok", handleJoined).receive("error", handleError).receive("timeout", () => {});
    return () => {
      isMounted = false;
      presence?.onSync(() => {});
      channel.leave();
    };
  }, [socket, view]);
}

/** Sends the user's messages through a queue. @param {Pick<Props, "page">} props */
export function Composer({ page }) {
  const { unsent, add } = useSendQueue(CHAT, "say", { onSent: (/** @type {{id: string}} */ { id }) => page.composer.sent.push(id) });
  useEffect(() => void Object.assign(page.composer, { unsent, add }));
}
