export type Source = {
    next: () => IteratorResult<unknown> | Promise<IteratorResult<unknown>>;
    /**
     * never rejects
     */
    close: () => Promise<void>;
};
/**
 * @typedef {object} Source
 * @property {() => IteratorResult<unknown> | Promise<IteratorResult<unknown>>} next
 * @property {() => Promise<void>} close never rejects
 */
/** @param {any} chunks @returns {Source} */
export declare function openSource(chunks: any): Source;
