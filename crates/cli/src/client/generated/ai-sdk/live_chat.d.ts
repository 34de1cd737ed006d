import { Reading } from "./reading.js";
import type { Ending } from "../backend/lifecycle.js";
import type { TopicToken } from "../stream.js";
import type { Socket } from "../wingbeat.js";
import type { Backend, CallError, SdkRequest } from "./calls.js";
import type { Message } from "./turns.js";
export type Ask = {
    message: Message;
    isStopWanted: boolean;
    post: AbortController;
};
export type State = {
    name: "idle";
} | {
    name: "asking";
    ask: Ask;
    reading: Reading;
} | {
    name: "failed" | "refused";
    ask: Ask;
} | {
    name: "reading";
    reading: Reading;
} | {
    name: "waiting";
    isWhole: boolean;
};
export type View = {
    isRunning: boolean;
    ending: Ending | null;
    unsent: Message | undefined;
    isLoading: boolean;
    loadError: CallError | undefined;
};
export type SdkChat = {
    setMessages: (change: (messages: any[]) => any[]) => void;
    sendMessage: (message: undefined, options: any) => unknown;
    regenerate: (options: any) => unknown;
    stop: () => unknown;
    clearError: () => void;
};
export type Settings = Backend & {
    chat: SdkChat;
    token?: TopicToken;
};
export declare class LiveChat {
    #private;
    /** @type {View} */
    view: View;
    /** Those of the latest render, which the hook sets before it calls any method. */
    settings: Settings;
    /** @param {string} topic @param {Message[]} messages those that the page starts with */
    constructor(topic: string, messages: Message[]);
    /** Loads the chat, and keeps it current until the returned function is called. @param {(view: View) => void} onChange */
    open(onChange: (view: View) => void): () => void;
    /** Listens to the topic until the returned function is called. @param {Socket} socket */
    watch(socket: Socket): () => void;
    /** Acts as the SDK's transport. @param {SdkRequest} request @returns {Promise<ReadableStream<any>>} */
    send(request: SdkRequest): Promise<ReadableStream<any>>;
    /**
     * The SDK's own function starts with an empty message, so the parts that the backend keeps would appear only at the end.
     * @param {{ messageId?: string }} [options]
     */
    regenerate: (options?: {
        messageId?: string;
    }) => Promise<void>;
    /** The SDK has finished with a stream, and no longer changes the messages. */
    handleFinish(): void;
    stop: () => Promise<void>;
}
