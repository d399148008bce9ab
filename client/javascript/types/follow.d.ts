/**
 * @param {import('./keys.js').Target} target
 * @param {import('./options.js').Quorum & FollowOptions} options
 * @returns {AsyncGenerator<Entry | null, void>}
 */
export function watchKey(target: import('./keys.js').Target, options: import('./options.js').Quorum & FollowOptions): AsyncGenerator<Entry | null, void>;
/**
 * @param {import('./caller.js').Caller} caller
 * @param {string} bucket
 * @param {FollowOptions & {cursor?: string, prefix?: import('./values.js').Key, pageSize?: number}} options
 * @returns {AsyncGenerator<Page, void>}
 */
export function followBucket(caller: import('./caller.js').Caller, bucket: string, options: FollowOptions & {
    cursor?: string | undefined;
    prefix?: import("./values.js").Key | undefined;
    pageSize?: number | undefined;
}): AsyncGenerator<Page, void>;
export type FollowOptions = {
    /**
     * makes the loop throw the signal's reason
     */
    signal?: AbortSignal | undefined;
    /**
     * hears of the failures that the loop outlasts
     */
    onError?: ((error: Unavailable) => void) | undefined;
};
/**
 * The state of a key that may have changed.
 */
export type Event = {
    key: import('./values.js').Key;
    /**
     * null if the key has no value
     */
    entry?: Entry | null | undefined;
    /**
     * in place of entry, if the key's only copy is damaged
     */
    error?: DunlinError | undefined;
};
/**
 * The client always sets caughtUp, moving and dropped. A program that builds a page may leave them out.
 */
export type Page = {
    changes: Event[];
    /**
     * keep it after you have applied the changes, even if there are none
     */
    cursor: string;
    /**
     * a listing of all keys begins. Build a new copy, and drop the old one at the first page with caughtUp
     */
    reset: boolean;
    /**
     * of a reset: why the cursor has ended
     */
    reason?: string | undefined;
    /**
     * the next page follows at once
     */
    more: boolean;
    /**
     * you now have every write that a majority of its replicas held before this page
     */
    complete: boolean;
    /**
     * the members that have not answered
     */
    missing: string[];
    /**
     * the changes from before the call, or before the latest reset, have come. Always true without more
     */
    caughtUp?: boolean | undefined;
    /**
     * with caughtUp: members are changing, so some earlier changes may come later
     */
    moving?: boolean | undefined;
    /**
     * the bucket was dropped. The page has reset and caughtUp, no changes, and the cursor that has ended
     */
    dropped?: boolean | undefined;
};
import { Entry } from "./values.js";
import { Unavailable } from "./errors.js";
import { DunlinError } from "./errors.js";
