export type Permission = "join" | "watch" | "presence" | "send";
export type Claims = {
    /**
     * the user's ID
     */
    sub: string | number;
    /**
     * the user's meta in presence lists
     */
    info?: object;
    /**
     * the permissions by pattern
     */
    topics?: Record<string, Permission[]>;
};
/** @param {string} pattern @param {string} topic */
export declare function matches(pattern: string, topic: string): boolean;
/** @param {unknown} patterns */
export declare function checkPatterns(patterns: unknown): void;
/** @param {Record<string, Permission[]>} topics */
export declare function checkPermissions(topics: Record<string, Permission[]>): void;
/** @param {unknown} list */
export declare function checkPermissionList(list: unknown): void;
/**
 * Returns the permissions in a topic, with those that they include.
 * @param {Record<string, Permission[]>} topics
 * @param {string} topic
 * @returns {Set<Permission>}
 */
export declare function permissionsIn(topics: Record<string, Permission[]>, topic: string): Set<Permission>;
/** @param {string} event */
export declare function isReserved(event: string): boolean;
/** @param {unknown} event */
export declare function checkEvent(event: unknown): void;
