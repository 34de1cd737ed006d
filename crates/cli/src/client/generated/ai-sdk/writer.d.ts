import type { Ending } from "../backend/lifecycle.js";
import type { Store } from "./store.js";
import type { Turn } from "./stored_chat.js";
import type { Message } from "./turns.js";
export type Settings = {
    store: Store;
    maxMs: number;
    onError: (error: unknown) => void;
};
export declare class Writer {
    #private;
    /** @param {Message[]} messages The chat that `accept` has returned. @param {Settings} settings */
    constructor(messages: Message[], settings: Settings);
    /** @returns {string} */
    get answer(): string;
    /**
     * Yields the answer's events, and throws an `AnswerFailed` if it isn't complete.
     * @param {(turn: Turn<any>) => unknown} generate
     * @param {AbortSignal} stopped
     */
    events(generate: (turn: Turn<any>) => unknown, stopped: AbortSignal): AsyncGenerator<string, void, unknown>;
    /**
     * Stores the chunks so far. It doesn't wait for their source, so a tool that ignores a Stop can't hold it up.
     * @param {Ending} ending
     */
    end(ending: Ending): Promise<void>;
}
