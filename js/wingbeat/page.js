// Reports when the browser hides or shows the page, freezes it and brings it back, or is online again. Does nothing
// outside of a browser.

/** Whether the page is hidden. */
export const isHidden = () => globalThis.document?.visibilityState === "hidden";

/**
 * Calls back at the events of the page, until the returned function is called.
 * @param {object} handlers
 * @param {() => void} handlers.leave the user leaves the page; the browser may keep it in memory for the back button
 * @param {() => void} handlers.see the page becomes visible, for the first time or again
 * @param {() => void} [handlers.hide] the page becomes hidden
 * @param {() => void} [handlers.goOnline] the network is back
 */
export function watchPage({ leave, see, hide, goOnline }) {
  if (!globalThis.document) return;
  const look = () => (isHidden() ? hide?.() : see());
  /** @type {[EventTarget, string, () => void][]} */
  const listeners = [
    [document, "visibilitychange", look],
    // After a page was frozen, `resume` may be the only event: https://issues.chromium.org/issues/547062449
    [document, "resume", look],
    [window, "pagehide", leave],
    [window, "pageshow", see],
    [window, "online", () => goOnline?.()],
  ];
  // Pass no `signal`, because jsdom rejects the `AbortSignal` of Node.js.
  for (const [target, event, listener] of listeners) target.addEventListener(event, listener);
  return () => {
    for (const [target, event, listener] of listeners) target.removeEventListener(event, listener);
  };
}

/**
 * Calls back in a later task of the event loop. The timers of a hidden page may run only once a minute, but the browser
 * does not delay its messages.
 * @param {() => void} callback
 */
export function inNextTask(callback) {
  if (!isHidden() || !globalThis.MessageChannel) {
    setTimeout(callback, 0);
    return;
  }
  const { port1, port2 } = new MessageChannel();
  port1.onmessage = () => {
    port1.close();
    callback();
  };
  port2.postMessage(null);
}
