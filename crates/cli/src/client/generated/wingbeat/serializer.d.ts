export type Message = {
    /**
     * the join this message belongs to; null on broadcasts
     */
    join_ref: string | null;
    /**
     * identifies a message of the client; its reply has the same ref
     */
    ref: string | null;
    topic: string;
    event: string;
    payload: any;
};
export type Frame = string | ArrayBuffer;
/**
 * Version 2.0.0. Both functions pass their result to a callback, so that an application can replace them with
 * asynchronous ones. A payload that is an ArrayBuffer or a view of one is sent as binary data, any other as JSON.
 */
export declare const Serializer: {
    /**
     * @template T
     * @param {Message} message
     * @param {(frame: Frame) => T} callback
     * @returns {T}
     */
    encode<T>(message: Message, callback: (frame: Frame) => T): T;
    /**
     * Throws if the frame is not a message.
     * @template T
     * @param {Frame} frame
     * @param {(message: Message) => T} callback
     * @returns {T}
     */
    decode<T>(frame: Frame, callback: (message: Message) => T): T;
};
/** Version 1.0.0, for servers that do not support 2.0.0. */
export declare const SerializerV1: {
    /**
     * Throws if the payload is binary.
     * @template T
     * @param {Message} message
     * @param {(frame: Frame) => T} callback
     * @returns {T}
     */
    encode<T>({ join_ref, ref, topic, event, payload }: Message, callback: (frame: Frame) => T): T;
    /**
     * Throws if the frame is not a message.
     * @template T
     * @param {Frame} frame
     * @param {(message: Message) => T} callback
     * @returns {T}
     */
    decode<T>(frame: Frame, callback: (message: Message) => T): T;
};
/**
 * The bytes of a binary payload, without copying them; undefined for any other payload.
 * @param {unknown} payload
 */
export declare function bytesOf(payload: unknown): Uint8Array<ArrayBufferLike> | undefined;
