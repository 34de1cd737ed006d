export type Peer = {
    handleFrame: (frame: string | ArrayBuffer) => void;
    handleClose: () => void;
};
/**
 * The server's side of a connection.
 * @typedef {{handleFrame: (frame: string | ArrayBuffer) => void, handleClose: () => void}} Peer
 */
export declare class Network {
    #private;
    /** @type {Set<Link>} the links that have not closed */
    links: Set<Link>;
    /**
     * Returns a class for the `transport` option.
     * @param {(link: Link) => Peer} accept
     * @returns {new (url: string) => Link}
     */
    transport(accept: (link: Link) => Peer): new (url: string) => Link;
    /** @param {() => void} event */
    enqueue(event: () => void): void;
    /** Runs all waiting events, and those that they cause. */
    flush(): void;
    /** Closes the open links. New ones stay in the state "connecting" until `restore`. */
    cut(): void;
    restore(): void;
}
export declare class Link {
    #private;
    url: string;
    readyState: number;
    bufferedAmount: number;
    protocol: string;
    binaryType: string;
    /** @type {((event: any) => any) | null} */ onopen: ((event: any) => any) | null;
    /** @type {((event: any) => any) | null} */ onmessage: ((event: any) => any) | null;
    /** @type {((event: any) => any) | null} */ onerror: ((event: any) => any) | null;
    /** @type {((event: any) => any) | null} */ onclose: ((event: any) => any) | null;
    /** @param {string} url @param {Network} network @param {(link: Link) => Peer} accept */
    constructor(url: string, network: Network, accept: (link: Link) => Peer);
    /** Vue wraps no object with such a tag in a Proxy, which would have no access to the private fields. */
    get [Symbol.toStringTag](): string;
    /** @param {string | ArrayBuffer} frame */
    send(frame: string | ArrayBuffer): void;
    close(code?: number, reason?: string): void;
    open(): void;
    /** @param {string} data */
    deliver(data: string): void;
    /** @param {number} code @param {string} reason */
    end(code: number, reason: string): void;
}
