export type Listener = {
    onName: (answer: string) => void;
    onChunk: () => void;
    onEnd: (outcome: Outcome) => void;
};
export type Outcome = "whole" | "cut" | "failed";
export declare class Reading {
    #private;
    /** Aborts when the reading has ended. */
    signal: AbortSignal;
    /** The chunks for the SDK. */
    stream: ReadableStream<any>;
    /**
     * @param {"asker" | "follower"} role Only the tab that has asked gets the model's error. Others get just the ending,
     *   as after a reload.
     * @param {Listener} listener
     */
    constructor(role: "asker" | "follower", listener: Listener);
    /**
     * Reads a source from its first chunk. Resolves with the source's error, if any.
     * @param {Promise<ReadableStream<any>>} source
     * @returns {Promise<any>}
     */
    add(source: Promise<ReadableStream<any>>): Promise<any>;
    /** The first chunk or the stored chat has named the answer. @param {string} answer */
    handleName(answer: string): void;
    /** The user has pressed Stop, so the SDK must not continue the answer, even if it was complete by then. */
    handleStop(): void;
    cut(): void;
    /** Gives up on a request that has no answer yet. @param {Error} error */
    fail(error: Error): void;
}
