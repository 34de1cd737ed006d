import type { ChatTransport } from "ai";
import type { Socket } from "../wingbeat.js";
import type { Message } from "./turns.js";
export type Backend = {
    api: string;
    fetch?: typeof globalThis.fetch;
    transport?: ChatTransport<any>;
};
export type SdkRequest = Parameters<ChatTransport<any>["sendMessages"]>[0];
export type CallError = Error & {
    status?: number;
};
/** @param {Backend} backend @returns {Promise<Message[]>} */
export declare function loadChat(backend: Backend): Promise<Message[]>;
/** @param {Backend} backend @param {string} answer */
export declare function stopAnswer(backend: Backend, answer: string): Promise<void>;
/**
 * Stops the answer to a request that may still be on its way, for a page that has left the chat.
 * @param {Backend} backend
 * @param {Message} message the request's
 * @param {string | null} seen the request's
 */
export declare function stopRequest(backend: Backend, message: Message, seen: string | null): Promise<void>;
/** @param {Backend} backend @param {SdkRequest} request @param {string | null} seen */
export declare function ask({ api, fetch, transport }: Backend, request: SdkRequest, seen: string | null): Promise<ReadableStream<import("ai").UIMessageChunk<unknown, import("ai").UIDataTypes>>>;
/**
 * Returns an answer's chunks from the topic. A transport is the SDK's only public parser for them.
 * @param {Socket} socket
 * @param {{ topic: string, answer: string }} ticket
 * @param {AbortSignal} abortSignal
 */
export declare function readTopic(socket: Socket, ticket: {
    topic: string;
    answer: string;
}, abortSignal: AbortSignal): Promise<ReadableStream<import("ai").UIMessageChunk<unknown, import("ai").UIDataTypes>>>;
/** Tells whether `ask` has failed with a 409. Early versions of the SDK report only the body. @param {any} error */
export declare const isOutdated: (error: any) => boolean;
/** Tells whether a call that has failed may succeed later. @param {CallError} error */
export declare const isTemporary: ({ status }: CallError) => boolean;
