/** @typedef {import('./values.js').Key} Key */
/** @typedef {import('./values.js').Input} Input */
/** @typedef {import('./values.js').Entry} Entry */
/** @typedef {import('./keys.js').Written} Written */
/** @typedef {import('./options.js').ReadOptions} ReadOptions */
/** @typedef {import('./options.js').WriteOptions} WriteOptions */
/** @typedef {import('./options.js').RangeOptions} RangeOptions */
/** @typedef {import('./options.js').Incomplete} Incomplete */
/** @typedef {import('./follow.js').FollowOptions} FollowOptions */
/** The keys of one bucket. Dunlin.bucket returns it. */
export class Bucket {
    /**
     * @param {import('./caller.js').Caller} caller
     * @param {string} name
     * @param {import('./options.js').BucketOptions} [defaults]
     */
    constructor(caller: import('./caller.js').Caller, name: string, defaults?: import("./options.js").BucketOptions | undefined);
    /** @private */
    private caller;
    /** @private */
    private defaults;
    name: string;
    /**
     * Reads a key. The result is null if the key has no value.
     * @param {Key} key
     * @param {import('./options.js').GetOptions} [options]
     */
    get(key: Key, options?: import("./options.js").GetOptions | undefined): Promise<import("./values.js").Entry | null>;
    /**
     * Stores a value in place of what the key holds. Only concurrent writes stay as siblings.
     * @param {Key} key
     * @param {Input} value
     * @param {import('./options.js').PutOptions} [options]
     * @returns {Promise<Written>}
     */
    put(key: Key, value: Input, options?: import("./options.js").PutOptions | undefined): Promise<Written>;
    /**
     * Deletes a key. An absent key is no error.
     * @param {Key} key
     * @param {Omit<WriteOptions, 'ttlMs' | 'keepTtl'> & {context?: string, ifMatch?: string}} [options]
     */
    delete(key: Key, options?: (Omit<import("./options.js").WriteOptions, "ttlMs" | "keepTtl"> & {
        context?: string | undefined;
        ifMatch?: string | undefined;
    }) | undefined): Promise<void>;
    /**
     * Reads a key, has merge make one value of its siblings, and stores that in their place. An absent key has no siblings.
     *
     * merge may run several times. In a strong bucket, exactly one of its results takes effect. In other buckets, it may meet its own
     * earlier result among the siblings: let it add to a set, not to a count.
     *
     * Like a put, an update sets the expiry anew, unless it has keepTtl.
     * @param {Key} key
     * @param {(siblings: import('./values.js').Value[]) => Input | Promise<Input>} merge
     * @param {import('./options.js').UpdateOptions} [options]
     * @returns {Promise<Written>}
     */
    update(key: Key, merge: (siblings: import('./values.js').Value[]) => Input | Promise<Input>, options?: import("./options.js").UpdateOptions | undefined): Promise<Written>;
    /**
     * Gives a key a new expiry, and reports whether the key has a value. It reads and then writes, which is atomic only in a strong bucket.
     * Throws Siblings if the key has different values.
     * @param {Key} key
     * @param {number} ttlMs Infinity: the key never expires
     * @param {ReadOptions & {w?: import('./options.js').Replicas}} [options]
     */
    touch(key: Key, ttlMs: number, options?: (import("./call.js").CallOptions & import("./options.js").Quorum & {
        w?: import("./options.js").Replicas | undefined;
    }) | undefined): Promise<boolean>;
    /**
     * Adds to a counter, or to a number in a strong bucket, and returns the new count. min and max need a strong bucket.
     * @param {Key} key
     * @param {number | bigint} n an integer, which may be negative
     * @param {import('./options.js').AddOptions} [options]
     */
    add(key: Key, n: number | bigint, options?: import("./options.js").AddOptions | undefined): Promise<number>;
    /**
     * Like add, but returns the count with its expiry, as a rate limiter needs for Retry-After.
     * @param {Key} key
     * @param {number | bigint} n
     * @param {import('./options.js').AddOptions} [options]
     * @returns {Promise<{count: number, expires: Date | undefined}>}
     */
    count(key: Key, n: number | bigint, options?: import("./options.js").AddOptions | undefined): Promise<{
        count: number;
        expires: Date | undefined;
    }>;
    /**
     * Removes elements of a set, and then adds others. With returnBody, the result has the set as entry.
     * @template {boolean} [B=false]
     * @param {Key} key
     * @param {{add?: string[], remove?: string[]}} change
     * @param {import('./options.js').ChangeOptions & {returnBody?: B}} [options]
     * @returns {Promise<B extends true ? Written & {entry: Entry} : void>}
     */
    changeSet<B extends boolean = false>(key: Key, change: {
        add?: string[] | undefined;
        remove?: string[] | undefined;
    }, options?: (import("./call.js").CallOptions & import("./options.js").Quorum & import("./options.js").Storing & import("./options.js").Repeating & {
        ifMatch?: string | undefined;
    } & {
        returnBody?: B | undefined;
    }) | undefined): Promise<B extends true ? import("./keys.js").Written & {
        entry: Entry;
    } : void>;
    /**
     * Applies a JSON merge patch (RFC 7396) to a document: null removes a field, and an object is merged. With returnBody, the result
     * has the document as entry.
     * @template {boolean} [B=false]
     * @param {Key} key
     * @param {object} patch
     * @param {import('./options.js').ChangeOptions & {returnBody?: B}} [options]
     * @returns {Promise<B extends true ? Written & {entry: Entry} : void>}
     */
    patch<B_1 extends boolean = false>(key: Key, patch: object, options?: (import("./call.js").CallOptions & import("./options.js").Quorum & import("./options.js").Storing & import("./options.js").Repeating & {
        ifMatch?: string | undefined;
    } & {
        returnBody?: B_1 | undefined;
    }) | undefined): Promise<B_1 extends true ? import("./keys.js").Written & {
        entry: Entry;
    } : void>;
    /**
     * Lists keys in the order of their bytes. A listing is no snapshot.
     * @template {Key} [K=Key] string, if you know that all keys are UTF-8
     * @param {RangeOptions} [options]
     * @returns {AsyncGenerator<K, void>}
     */
    keys<K extends import("./values.js").Key = import("./values.js").Key>(options?: import("./options.js").RangeOptions | undefined): AsyncGenerator<K, void, any>;
    /**
     * Lists keys with their values.
     * @param {RangeOptions} [options]
     * @returns {AsyncGenerator<Entry, void>}
     */
    entries(options?: import("./options.js").RangeOptions | undefined): AsyncGenerator<Entry, void>;
    /**
     * Deletes the keys of a range one by one, and returns their number. After an error, some may be gone, and the same call deletes the rest.
     * Keys may also stay after a success: see onIncomplete. Repeat the call later then.
     * @param {ReadOptions & import('./options.js').Range & Incomplete & {prefix: Key, w?: import('./options.js').Replicas}} options
     */
    deleteRange(options: ReadOptions & import('./options.js').Range & Incomplete & {
        prefix: Key;
        w?: import('./options.js').Replicas;
    }): Promise<number>;
    /**
     * Yields the key's state, and then each new one; null while it has no value. A brief state may be skipped.
     * @param {Key} key
     * @param {import('./options.js').Quorum & FollowOptions} [options]
     */
    watch(key: Key, options?: (import("./options.js").Quorum & import("./follow.js").FollowOptions) | undefined): AsyncGenerator<import("./values.js").Entry | null, void, any>;
    /**
     * Yields pages of the keys that change. The bucket needs the property changes. Without a cursor, all keys come first; the
     * cursor 'now' skips them. If the cursor has ended, all keys come again: see the page's reset.
     * After a drop of the bucket, an empty reset comes before the error: see the page's dropped.
     * @param {FollowOptions & {cursor?: string, prefix?: Key, pageSize?: number}} [options]
     */
    changes(options?: (import("./follow.js").FollowOptions & {
        cursor?: string | undefined;
        prefix?: import("./values.js").Key | undefined;
        pageSize?: number | undefined;
    }) | undefined): AsyncGenerator<import("./follow.js").Page, void, any>;
    /**
     * Takes the lock that a key of a strong bucket stands for, renews it while work runs, releases it, and returns what work returns.
     * Throws LockLost if the lock was not held all the time.
     * @template T
     * @param {Key} key
     * @param {(lock: import('./lock.js').Lock) => T | Promise<T>} work
     * @param {import('./lock.js').LockOptions} [options]
     * @returns {Promise<T>}
     */
    withLock<T>(key: Key, work: (lock: import('./lock.js').Lock) => T | Promise<T>, options?: import("./lock.js").LockOptions | undefined): Promise<T>;
    /**
     * Reads who holds a lock. The result is null if the lock is free.
     * @param {Key} key
     * @param {import('./call.js').CallOptions} [options]
     */
    holder(key: Key, options?: import("./call.js").CallOptions | undefined): Promise<{
        name: string;
        fence: bigint;
    } | null>;
    /**
     * @private
     * @param {Key} key
     */
    private target;
    /**
     * @private
     * @template {object} T
     * @param {T} options
     * @param {string[]} known the names of the options
     */
    private complete;
    /**
     * @private
     * @param {Key} key
     * @param {import('./batch.js').Change} change
     * @param {import('./keys.js').Options} options
     * @returns {Promise<any>}
     */
    private change;
    /**
     * @private
     * @param {RangeOptions} options
     * @param {boolean} values
     */
    private list;
}
export type Key = import('./values.js').Key;
export type Input = import('./values.js').Input;
export type Entry = import('./values.js').Entry;
export type Written = import('./keys.js').Written;
export type ReadOptions = import('./options.js').ReadOptions;
export type WriteOptions = import('./options.js').WriteOptions;
export type RangeOptions = import('./options.js').RangeOptions;
export type Incomplete = import('./options.js').Incomplete;
export type FollowOptions = import('./follow.js').FollowOptions;
