/** Whether the page is hidden. */
export declare const isHidden: () => boolean;
/**
 * Calls back at the events of the page, until the returned function is called.
 * @param {object} handlers
 * @param {() => void} handlers.leave the user leaves the page; the browser may keep it in memory for the back button
 * @param {() => void} handlers.see the page becomes visible, for the first time or again
 * @param {() => void} [handlers.hide] the page becomes hidden
 * @param {() => void} [handlers.goOnline] the network is back
 */
export declare function watchPage({ leave, see, hide, goOnline }: {
    leave: () => void;
    see: () => void;
    hide?: () => void;
    goOnline?: () => void;
}): (() => void) | undefined;
/**
 * Calls back in a later task of the event loop. The timers of a hidden page may run only once a minute, but the browser
 * does not delay its messages.
 * @param {() => void} callback
 */
export declare function inNextTask(callback: () => void): void;
