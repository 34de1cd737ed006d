export type Frame = import("../serializer.js").Frame;
export type Connection = {
    readyState: number;
    /**
     * React Native and mock-socket do not have it
     */
    bufferedAmount?: number;
    /**
     * the subprotocol that the server has selected
     */
    protocol?: string;
    /**
     * npm `ws` has other values than a browser
     */
    binaryType: string;
    onopen: ((event: any) => any) | null;
    onmessage: ((event: any) => any) | null;
    onerror: ((event: any) => any) | null;
    onclose: ((event: any) => any) | null;
    /**
     * long polling calls it when a part of a message arrives
     */
    onprogress?: () => void;
    send: (frame: Frame) => void;
    close: (code?: number, reason?: string) => void;
    /**
     * whether it needs no heartbeats, because it notices by itself that the server is
     * gone
     */
    skipHeartbeat?: boolean;
    /**
     * how many milliseconds the server may be silent during a long-poll request
     */
    timeout?: number;
};
export type Transport = new (address: string, protocols?: string[]) => Connection;
export type Closed = {
    code: number;
    reason: string;
    wasClean: boolean;
};
/** @typedef {import("../serializer.js").Frame} Frame */
/**
 * The part of the WebSocket interface that a socket needs.
 * @typedef {object} Connection
 * @property {number} readyState
 * @property {number} [bufferedAmount] React Native and mock-socket do not have it
 * @property {string} [protocol] the subprotocol that the server has selected
 * @property {string} binaryType npm `ws` has other values than a browser
 * @property {((event: any) => any) | null} onopen
 * @property {((event: any) => any) | null} onmessage
 * @property {((event: any) => any) | null} onerror
 * @property {((event: any) => any) | null} onclose
 * @property {() => void} [onprogress] long polling calls it when a part of a message arrives
 * @property {(frame: Frame) => void} send
 * @property {(code?: number, reason?: string) => void} close
 * @property {boolean} [skipHeartbeat] whether it needs no heartbeats, because it notices by itself that the server is
 *   gone
 * @property {number} [timeout] how many milliseconds the server may be silent during a long-poll request
 */
/** @typedef {new (address: string, protocols?: string[]) => Connection} Transport */
/** @typedef {{code: number, reason: string, wasClean: boolean}} Closed how a connection ended */
export declare const CONNECTING = 0;
export declare const OPEN = 1;
export declare const CLOSING = 2;
export declare const CLOSED = 3;
/** The prefix of the subprotocol that contains the auth token. */
export declare const BEARER = "base64url.bearer.phx.";
