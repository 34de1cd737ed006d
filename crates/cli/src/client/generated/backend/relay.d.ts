export type Ending = import("./lifecycle.js").Ending;
export type State = import("./lifecycle.js").State;
export type Stream = import("./piece_sender.js").Stream;
export type OnEnd = (ending: Ending) => unknown;
export type Carriers = {
    sender: import("./piece_sender.js").PieceSender;
    poller: import("./poller.js").Poller;
    /**
     * returns hex digits
     */
    random: () => string;
    timeoutMs: number;
};
/** @typedef {import("./lifecycle.js").Ending} Ending */
/** @typedef {import("./lifecycle.js").State} State */
/** @typedef {import("./piece_sender.js").Stream} Stream */
/** @typedef {(ending: Ending) => unknown} OnEnd */
/**
 * @typedef {object} Carriers
 * @property {import("./piece_sender.js").PieceSender} sender
 * @property {import("./poller.js").Poller} poller
 * @property {() => string} random returns hex digits
 * @property {number} timeoutMs
 */
export declare class Relay {
    #private;
    topic: string;
    /** @param {import("./requests.js").Target} target @param {Carriers} carriers */
    constructor(target: import("./requests.js").Target, carriers: Carriers);
    /**
     * Runs a job's attempt, unless the state shows that nobody needs it. Returns when the last piece is sent. Throws the
     * error of `onEnd` or of the iterator, or else a `WingbeatError`.
     * @param {unknown} chunks
     * @param {OnEnd} [onEnd]
     * @returns {Promise<Ending>}
     */
    run(chunks: unknown, onEnd?: OnEnd): Promise<Ending>;
    /**
     * Like `run`, but also writes the text to the body of a response, which waits for no check of the state.
     * @param {unknown} chunks
     * @param {import("../stream/body.js").Body} body
     * @param {OnEnd} [onEnd]
     * @returns {Promise<Ending>}
     */
    respond(chunks: unknown, body: import("../stream/body.js").Body, onEnd?: OnEnd): Promise<Ending>;
    /**
     * Only proof ends an attempt. A missing or lower state may come from a node that has restarted or lags.
     * @param {State | null | undefined} state
     */
    handleState(state: State | null | undefined): void;
    /**
     * Handles a Stop from this process. Returns whether the Stop's answer has ended here for good.
     * @param {import("./requests.js").Target} target
     * @param {string} reason
     */
    handleStop({ topic, answer }: import("./requests.js").Target, reason: string): boolean;
    handleClose(): void;
}
