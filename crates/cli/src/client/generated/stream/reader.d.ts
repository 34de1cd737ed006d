import { Body } from "./body.js";
import type { StreamError } from "./error.js";
import type { Subscriber, Subscription } from "./subscription.js";
export type ReaderOptions = {
    /**
     * the ID in the ticket; without one, the reader takes the topic's current answer
     */
    answer: string | undefined;
    /**
     * whether the body begins with the answers that this one continues
     */
    isResume: boolean;
    silenceMs: number;
    token: import("./token.js").TopicToken | undefined;
    signal: AbortSignal | null | undefined;
};
/** @implements {Subscriber} */
export declare class Reader implements Subscriber {
    #private;
    role: "reader";
    body: Body;
    /** @param {Subscription} subscription @param {ReaderOptions} options */
    constructor(subscription: Subscription, options: ReaderOptions);
    update(): void;
    handleJoin(): void;
    handleInterruption(): void;
    /** A gap does not end the body, because the numbers of the pieces show whether one is missing. */
    handleGap(): void;
    handleLife(): void;
    /** @param {StreamError} error */
    handleFailure(error: StreamError): void;
}
