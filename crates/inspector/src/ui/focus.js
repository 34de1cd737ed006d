// Keeps the keyboard focus on the page. A browser moves it to the body if the focused element is removed or hidden, and
// a user of a keyboard or a screen reader then has to start again at the top.

/** Whether an element can have the focus. @param {Element} element */
const isAvailable = (element) => element.getClientRects().length > 0 && element.closest("[inert]") === null;

/**
 * Moves the focus whenever the element that has it is removed or hidden.
 * @param {string[]} selectors where the focus goes: to the first of these elements that is visible
 */
export function keepFocus(selectors) {
  /** @type {Element | null} the element that had the focus last */
  let last = null;
  const check = () => {
    if (last === null || isAvailable(last)) return;
    const candidates = selectors.flatMap((selector) => [...document.querySelectorAll(selector)]);
    const next = candidates.find(isAvailable);
    if (next instanceof HTMLElement) next.focus({ preventScroll: true });
  };
  addEventListener("focusin", () => (last = document.activeElement));
  // A click on plain text gives up the focus on purpose.
  addEventListener("pointerup", () => {
    if (document.activeElement === document.body) last = null;
  });
  // The lists change in every animation frame, and a check needs their layout, so only changes around `last` count.
  new MutationObserver((changes) => {
    const mayBeHidden = changes.some(({ type, target }) => type === "attributes" && target.contains(last));
    if (mayBeHidden || last?.isConnected === false) check();
  }).observe(document.body, { subtree: true, childList: true, attributeFilter: ["hidden", "inert", "class", "open"] });
  addEventListener("resize", check);
}
