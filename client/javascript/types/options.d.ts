/**
 * Refuses options that would be ignored: a mistyped ttlMs or ifMatch must not become a plain write.
 * @param {object} options
 * @param {string[]} known
 */
export function check(options: object, known: string[]): void;
/**
 * @param {GetOptions & Storing & Range} options
 * @returns {Record<string, unknown>}
 */
export function queryOf({ r, w, sloppy, strong, ttlMs, keepTtl, maxStalenessMs, prefix, after, before }: GetOptions & Storing & Range): Record<string, unknown>;
/** @param {unknown} ms */
export function checkTimeout(ms: unknown): void;
/**
 * @param {string} name
 * @param {number} n
 * @param {number} least
 */
export function checkCount(name: string, n: number, least: number): void;
/**
 * The defaults of a bucket. An unknown one gets only a warning, because release 0.4 has accepted any second argument.
 * @param {BucketOptions} [options]
 * @returns {[string, unknown][]}
 */
export function defaultsOf(options?: BucketOptions | undefined): [string, unknown][];
/**
 * Checks the options of a call, and adds the defaults that the call takes.
 * @template {object} T
 * @param {T} options
 * @param {string[]} known
 * @param {[string, unknown][]} defaults
 * @returns {T}
 */
export function withDefaults<T extends object>(options: T, known: string[], defaults: [string, unknown][]): T;
/** @param {string} name */
export function checkBucket(name: string): void;
/** @typedef {number | 'one' | 'local' | 'quorum' | 'each' | 'all'} Replicas */
/** @typedef {import('./call.js').CallOptions} CallOptions */
/** @typedef {import('./values.js').Key} Key */
/**
 * @typedef {object} Quorum What is left out is as the bucket says.
 * @property {Replicas} [r] replicas to hear from
 * @property {boolean} [sloppy] false: no other node may stand in for a primary; true: one may, even if the bucket has sloppy=false
 * @property {boolean} [strong] true: fail unless the bucket is strong
 * @property {import('./session.js').Session} [session] in place of the client's
 */
/**
 * @typedef {object} Storing
 * @property {Replicas} [w] replicas that must have stored the write
 * @property {number} [ttlMs] the value expires after this; Infinity: never, even if the bucket has a ttl
 * @property {boolean} [keepTtl] a key that has an expiry keeps it. Except in update, the bucket must be typed or strong
 */
/**
 * @typedef {object} Repeating Only for a call that repeats one with an OutcomeUnknown: pass both from that error.
 * @property {string} [idempotencyKey]
 * @property {string} [since]
 */
/**
 * @typedef {object} Conditions They are atomic only in a strong bucket.
 * @property {string} [context] of an entry: replace exactly its siblings. Without it, a write replaces all that it finds
 * @property {string} [ifMatch] an etag that the key must have, or * for any value
 * @property {boolean} [ifAbsent] the key must have no value
 */
/**
 * @typedef {object} Range
 * @property {Key} [prefix] only keys that begin with this
 * @property {Key} [after] only keys that sort after this
 * @property {Key} [before] only keys that sort before this
 */
/**
 * @typedef {object} Incomplete Keys may outlast a range delete if members did not answer or still held hints.
 * @property {(missing: string[]) => unknown} [onIncomplete] is then called once with their sorted names, in place of console.warn
 */
/** @typedef {{contentType?: string, contentEncoding?: string}} Content */
/** @typedef {CallOptions & Quorum} ReadOptions */
/** @typedef {ReadOptions & Storing & Repeating} WriteOptions */
/** @typedef {WriteOptions & Conditions & Content} PutOptions */
/** @typedef {ReadOptions & {maxStalenessMs?: number}} GetOptions maxStalenessMs: the node chooses r, so that reads are this fresh */
/** @typedef {WriteOptions & {ifMatch?: string}} ChangeOptions */
/** @typedef {ChangeOptions & {min?: number, max?: number}} AddOptions */
/** @typedef {ReadOptions & Storing & Content & {keepEncoding?: boolean}} UpdateOptions keepEncoding: merge returns packed bytes */
/** @typedef {ReadOptions & Range & {reverse?: boolean, pageSize?: number, limit?: number}} RangeOptions timeoutMs is for each page */
/** @typedef {GetOptions & Storing} BucketOptions defaults for each call that takes them */
export const CALL: string[];
export const READ: string[];
export const STORE: string[];
export const WRITE: string[];
export const CHANGE: string[];
export const CONTENT: string[];
export const RANGE: string[];
export type Replicas = number | 'one' | 'local' | 'quorum' | 'each' | 'all';
export type CallOptions = import('./call.js').CallOptions;
export type Key = import('./values.js').Key;
/**
 * What is left out is as the bucket says.
 */
export type Quorum = {
    /**
     * replicas to hear from
     */
    r?: Replicas | undefined;
    /**
     * false: no other node may stand in for a primary; true: one may, even if the bucket has sloppy=false
     */
    sloppy?: boolean | undefined;
    /**
     * true: fail unless the bucket is strong
     */
    strong?: boolean | undefined;
    /**
     * in place of the client's
     */
    session?: import("./session.js").Session | undefined;
};
export type Storing = {
    /**
     * replicas that must have stored the write
     */
    w?: Replicas | undefined;
    /**
     * the value expires after this; Infinity: never, even if the bucket has a ttl
     */
    ttlMs?: number | undefined;
    /**
     * a key that has an expiry keeps it. Except in update, the bucket must be typed or strong
     */
    keepTtl?: boolean | undefined;
};
/**
 * Only for a call that repeats one with an OutcomeUnknown: pass both from that error.
 */
export type Repeating = {
    idempotencyKey?: string | undefined;
    since?: string | undefined;
};
/**
 * They are atomic only in a strong bucket.
 */
export type Conditions = {
    /**
     * of an entry: replace exactly its siblings. Without it, a write replaces all that it finds
     */
    context?: string | undefined;
    /**
     * an etag that the key must have, or * for any value
     */
    ifMatch?: string | undefined;
    /**
     * the key must have no value
     */
    ifAbsent?: boolean | undefined;
};
export type Range = {
    /**
     * only keys that begin with this
     */
    prefix?: import("./values.js").Key | undefined;
    /**
     * only keys that sort after this
     */
    after?: import("./values.js").Key | undefined;
    /**
     * only keys that sort before this
     */
    before?: import("./values.js").Key | undefined;
};
/**
 * Keys may outlast a range delete if members did not answer or still held hints.
 */
export type Incomplete = {
    /**
     * is then called once with their sorted names, in place of console.warn
     */
    onIncomplete?: ((missing: string[]) => unknown) | undefined;
};
export type Content = {
    contentType?: string;
    contentEncoding?: string;
};
export type ReadOptions = CallOptions & Quorum;
export type WriteOptions = ReadOptions & Storing & Repeating;
export type PutOptions = WriteOptions & Conditions & Content;
/**
 * maxStalenessMs: the node chooses r, so that reads are this fresh
 */
export type GetOptions = ReadOptions & {
    maxStalenessMs?: number;
};
export type ChangeOptions = WriteOptions & {
    ifMatch?: string;
};
export type AddOptions = ChangeOptions & {
    min?: number;
    max?: number;
};
/**
 * keepEncoding: merge returns packed bytes
 */
export type UpdateOptions = ReadOptions & Storing & Content & {
    keepEncoding?: boolean;
};
/**
 * timeoutMs is for each page
 */
export type RangeOptions = ReadOptions & Range & {
    reverse?: boolean;
    pageSize?: number;
    limit?: number;
};
/**
 * defaults for each call that takes them
 */
export type BucketOptions = GetOptions & Storing;
