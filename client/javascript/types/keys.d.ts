/** @typedef {import('./values.js').Key} Key */
/** @typedef {import('./batch.js').Change} Change */
/** @typedef {Pick<import('./call.js').Request, 'patience' | 'urgent' | 'withdraw'>} Pace */
/** @typedef {import('./options.js').PutOptions & Pace & {returnBody?: boolean, expires?: Date}} Options */
/**
 * @typedef {object} Written
 * @property {string | undefined} etag of the key after the write; undefined after a delete, or if the key has other values, too
 * @property {string} context covers this write, and what it has replaced
 * @property {number} siblings how many values the key has, if that is more than one; else 0
 * @property {bigint | undefined} fence of a key in a strong bucket
 * @property {boolean} degraded too few replicas answered, so a value that only the others hold may outlast the write
 * @property {Entry} [entry] with returnBody: the key after the write
 */
/** One key of one bucket. */
export class Target {
    /**
     * @param {import('./caller.js').Caller} caller
     * @param {string} bucket
     * @param {Key} key
     */
    constructor(caller: import('./caller.js').Caller, bucket: string, key: Key);
    caller: import("./caller.js").Caller;
    bucket: string;
    key: import("./values.js").Key;
    path: string;
    /** fetch resolves . and .. in a path, even if they are escaped. So these two keys travel in batches. */
    dots: boolean;
    /** @param {string} what needs a URL for the key */
    refuseDots(what: string): void;
    /**
     * The entry of an absent key has no siblings, but may have a context.
     * @param {Options & {wait?: number, unless?: string}} options unless: the ETag, or *, that makes the node wait
     * @returns {Promise<{entry: Entry, strong: boolean, tag?: string, unchanged: boolean, date: string | null}>} tag: the ETag as it came
     */
    read(options: import("./call.js").CallOptions & import("./options.js").Quorum & import("./options.js").Storing & import("./options.js").Repeating & import("./options.js").Conditions & import("./options.js").Content & Pace & {
        returnBody?: boolean | undefined;
        expires?: Date | undefined;
    } & {
        wait?: number | undefined;
        unless?: string | undefined;
    }): Promise<{
        entry: Entry;
        strong: boolean;
        tag?: string | undefined;
        unchanged: boolean;
        date: string | null;
    }>;
    /**
     * @param {any} json
     * @param {import('./exchange.js').HeaderMap} headers
     */
    entryOf(json: any, headers: import('./exchange.js').HeaderMap): Entry;
    /**
     * @param {Options} options
     * @returns {Promise<Entry | null>}
     */
    get(options: Options): Promise<Entry | null>;
    /**
     * @param {Change} change
     * @param {Options} options
     * @returns {Promise<{written: Written, count: number}>}
     */
    write(change: Change, options: Options): Promise<{
        written: Written;
        count: number;
    }>;
    /**
     * @param {Change | {op: 'get'}} change
     * @param {Options} options
     */
    inBatch(change: Change | {
        op: 'get';
    }, options: Options): Promise<import("./batch.js").Result>;
    /**
     * Remembers the version of a strong key, and reports whether the key is strong. The later the version that a retry names as
     * since, the less of the key's history a node needs to recognise the retry.
     * @param {import('./exchange.js').HeaderMap} headers
     */
    note(headers: import('./exchange.js').HeaderMap): boolean;
    /**
     * A version that the key had before a write's first attempt.
     * @param {Options} options
     */
    since({ since, ifMatch, idempotencyKey }: Options): string;
}
export type Key = import('./values.js').Key;
export type Change = import('./batch.js').Change;
export type Pace = Pick<import('./call.js').Request, 'patience' | 'urgent' | 'withdraw'>;
export type Options = import('./options.js').PutOptions & Pace & {
    returnBody?: boolean;
    expires?: Date;
};
export type Written = {
    /**
     * of the key after the write; undefined after a delete, or if the key has other values, too
     */
    etag: string | undefined;
    /**
     * covers this write, and what it has replaced
     */
    context: string;
    /**
     * how many values the key has, if that is more than one; else 0
     */
    siblings: number;
    /**
     * of a key in a strong bucket
     */
    fence: bigint | undefined;
    /**
     * too few replicas answered, so a value that only the others hold may outlast the write
     */
    degraded: boolean;
    /**
     * with returnBody: the key after the write
     */
    entry?: Entry | undefined;
};
import { Entry } from "./values.js";
