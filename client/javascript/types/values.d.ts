/**
 * @param {Input} value
 * @returns {{body: Uint8Array, type: string}} the body is a copy, so that a retry sends the same bytes
 */
export function encode(value: Input): {
    body: Uint8Array;
    type: string;
};
/**
 * Whether the bytes are one JSON value, or one on each line that is not blank.
 * @param {Uint8Array} bytes
 */
export function isJSON(bytes: Uint8Array): boolean;
/** @param {Key} data */
export function bytesOf(data: Key): Uint8Array;
/**
 * Percent-encodes a part of a URL.
 * @param {Key} data
 */
export function escape(data: Key): string;
/**
 * @param {string} text
 * @param {string} [encoding]
 * @returns {Key}
 */
export function fromJSON(text: string, encoding?: string | undefined): Key;
/**
 * A UUID of version 7. If an lww bucket cannot check for earlier attempts, the write gets the time in the UUID.
 * @returns {string}
 */
export function newIdempotencyKey(): string;
/**
 * Sets a key of a map that forgets its oldest keys.
 * @template V
 * @param {Map<string, V>} map
 * @param {number} most
 * @param {string} key
 * @param {V} value
 */
export function remember<V>(map: Map<string, V>, most: number, key: string, value: V): void;
/** One stored value. */
export class Value {
    /** @param {any} doc a value in a node's JSON */
    constructor(doc: any);
    /** @private */
    private data;
    /** @type {string} */
    contentType: string;
    /** @type {string | undefined} as it was written, such as gzip. The client unpacks nothing. */
    contentEncoding: string | undefined;
    modified: Date;
    expires: Date | undefined;
    bytes(): Uint8Array;
    /** Throws a TypeError if the value is not UTF-8. */
    text(): string;
    /**
     * Integers beyond ±(2^53 − 1) become bigints.
     * @template [T=any]
     * @returns {Stated<T>}
     */
    json<T = any>(): Stated<T>;
}
/** What a key holds. */
export class Entry {
    /**
     * @param {Key} key
     * @param {any} doc a key in a node's JSON
     */
    constructor(key: Key, doc: any);
    key: Key;
    /** The values that no write has replaced. There are several after concurrent writes. */
    siblings: Value[];
    /** @type {string} A write with this context replaces exactly these siblings. */
    context: string;
    etag: string | undefined;
    /** Of a key in a strong bucket: the version with which it came into being. */
    fence: bigint | undefined;
    /** Too few replicas have answered, so newer values may be missing. */
    degraded: boolean;
    /** The only value. Throws Siblings if there are several. */
    get value(): Value;
    bytes(): Uint8Array;
    text(): string;
    /**
     * @template [T=any]
     * @returns {Stated<T>}
     */
    json<T = any>(): Stated<T>;
}
export function etagOf(header: string | null | undefined): string | undefined;
export function base64(data: Key): string;
export function randomText(): string;
/**
 * A key that is not UTF-8 comes back as bytes, any other as a string.
 */
export type Key = string | Uint8Array;
/**
 * A value to store.
 */
export type Input = string | ArrayBufferView | ArrayBuffer | {
    json: unknown;
};
/**
 * T as the caller states it. TypeScript does not guess it from the use of a result.
 */
export type Stated<T> = [T][T extends any ? 0 : never];
