export declare class History {
    #private;
    /** @param {{latest: number}} counter */
    constructor(counter: {
        latest: number;
    });
    /** The position of a client that has got all messages. */
    latest(): string;
    /** Stores a message, and returns its frame. @param {(position: string) => string} frameAt */
    append(frameAt: (position: string) => string): string;
    /** Returns the position after the loss. */
    lose(): string;
    /**
     * Returns the frames that a joining client gets, and the position before them.
     * @param {string | undefined} at the client's position
     * @param {number} last how many messages the client wants if it can't continue from there
     */
    read(at: string | undefined, last: number): {
        state: string;
        at: string;
        frames: string[];
    };
}
