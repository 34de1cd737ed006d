import type { Message } from "./turns.js";
export declare class Store {
    #private;
    /** @param {unknown} load @param {unknown} save */
    constructor(load: unknown, save: unknown);
    /** @returns {Promise<{ version: unknown, messages: Message[] }>} */
    load(): Promise<{
        version: unknown;
        messages: Message[];
    }>;
    /**
     * Stores and returns the result of `change`, which runs again whenever another writer was faster.
     * @param {(stored: Message[]) => Message[] | undefined} change Returns nothing to leave the chat as it is.
     */
    update(change: (stored: Message[]) => Message[] | undefined): Promise<Message[] | undefined>;
}
