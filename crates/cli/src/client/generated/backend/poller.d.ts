export type State = import("./lifecycle.js").State;
export type Watcher = {
    topic: string;
    handleState(state: State | null): void;
};
export type Read = {
    topic: string;
    resolve(state: State | null | undefined): void;
};
export type Poller = {
    /**
     * reads a state before the next poll, and
     * returns `undefined` if that fails
     */
    read: (topic: string) => Promise<State | null | undefined>;
    watch: (watcher: Watcher) => void;
    unwatch: (watcher: Watcher) => void;
};
/** @typedef {import("./lifecycle.js").State} State */
/** @typedef {{ topic: string, handleState(state: State | null): void }} Watcher */
/** @typedef {{ topic: string, resolve(state: State | null | undefined): void }} Read */
/**
 * @typedef {object} Poller
 * @property {(topic: string) => Promise<State | null | undefined>} read reads a state before the next poll, and
 *   returns `undefined` if that fails
 * @property {(watcher: Watcher) => void} watch
 * @property {(watcher: Watcher) => void} unwatch
 */
/** Has a timer only while there are watchers. @implements {Poller} */
export declare class HttpPoller implements Poller {
    #private;
    /** @param {import("./sender.js").Sender} sender */
    constructor(sender: import("./sender.js").Sender);
    /** @param {string} topic @returns {Promise<State | null | undefined>} */
    read(topic: string): Promise<State | null | undefined>;
    /** @param {Watcher} watcher */
    watch(watcher: Watcher): void;
    /** @param {Watcher} watcher */
    unwatch(watcher: Watcher): void;
}
