/** Whether the page is hidden. */
export declare const isHidden: () => boolean;
/**
 * Calls back when the user leaves the page or sees it, until the returned function is called.
 * @param {() => void} leave called when the user leaves the page; the browser may keep it in memory for the back button
 * @param {() => void} see called when the page becomes visible, for the first time or again
 * @param {() => void} goOnline called when the network is back
 */
export declare function watchPage(leave: () => void, see: () => void, goOnline: () => void): (() => void) | undefined;
