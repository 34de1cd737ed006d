export type Ending = import("./lifecycle.js").Ending;
export type State = import("./lifecycle.js").State;
export type OnEnd = (ending: Ending) => unknown;
export type Carriers = {
    sender: import("./piece_sender.js").PieceSender;
    poller: import("./poller.js").Poller;
    /**
     * returns hex digits
     */
    random: () => string;
};
/** @typedef {import("./lifecycle.js").Ending} Ending */
/** @typedef {import("./lifecycle.js").State} State */
/** @typedef {(ending: Ending) => unknown} OnEnd */
/**
 * @typedef {object} Carriers
 * @property {import("./piece_sender.js").PieceSender} sender
 * @property {import("./poller.js").Poller} poller
 * @property {() => string} random returns hex digits
 */
export declare class Relay {
    #private;
    topic: string;
    /** @param {import("./requests.js").Target} target @param {Carriers} carriers */
    constructor(target: import("./requests.js").Target, carriers: Carriers);
    /**
     * Returns when the last piece is sent. Throws the error of `onEnd` or of the iterator, or else a `WingbeatError`.
     * @param {unknown} chunks
     * @param {OnEnd} [onEnd]
     * @returns {Promise<Ending>}
     */
    run(chunks: unknown, onEnd?: OnEnd): Promise<Ending>;
    /**
     * Only proof ends an attempt. A missing or lower state may come from a node that has restarted or lags.
     * @param {State | null | undefined} state
     */
    handleState(state: State | null | undefined): void;
    handleClose(): void;
}
