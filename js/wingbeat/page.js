// Reports when the browser hides or shows the page, freezes it and brings it back, or is online again. Does nothing
// outside of a browser.

/** Whether the page is hidden. */
export const isHidden = () => globalThis.document?.visibilityState === "hidden";

/**
 * Calls back when the user leaves the page or sees it, until the returned function is called.
 * @param {() => void} leave called when the user leaves the page; the browser may keep it in memory for the back button
 * @param {() => void} see called when the page becomes visible, for the first time or again
 * @param {() => void} goOnline called when the network is back
 */
export function watchPage(leave, see, goOnline) {
  if (!globalThis.document) return;
  const watch = new AbortController();
  const options = { signal: watch.signal };
  const look = () => {
    if (!isHidden()) see();
  };
  document.addEventListener("visibilitychange", look, options);
  // After a page was frozen, `resume` may be the only event: https://issues.chromium.org/issues/547062449
  document.addEventListener("resume", look, options);
  window.addEventListener("pagehide", leave, options);
  window.addEventListener("pageshow", see, options);
  window.addEventListener("online", goOnline, options);
  return () => watch.abort();
}
