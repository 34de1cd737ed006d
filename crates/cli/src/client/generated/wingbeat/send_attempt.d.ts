export type Outcome = {
    kind: "sent" | "rejected" | "delayed" | "crashed";
    value: any;
    /**
     * the delay that the server has requested
     */
    retryAfterMs?: number;
    /**
     * whether the attempt was on its way when its timeout ended
     */
    isOutOfTime?: boolean;
};
