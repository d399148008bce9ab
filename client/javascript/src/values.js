// Keys and values, and their forms in URLs and in JSON.

import { Siblings } from './errors.js';
import { parse, serializable, stringify } from './json.js';

/** @typedef {string | Uint8Array} Key A key that is not UTF-8 comes back as bytes, any other as a string. */
/** @typedef {string | ArrayBufferView | ArrayBuffer | {json: unknown}} Input A value to store. */

/**
 * @template T
 * @typedef {[T][T extends any ? 0 : never]} Stated T as the caller states it. TypeScript does not guess it from the use of a result.
 */

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** One stored value. */
export class Value {
  /** @param {any} doc a value in a node's JSON */
  constructor(doc) {
    /** @private */
    this.data = fromJSON(doc.value ?? '', doc.encoding);
    /** @type {string} */
    this.contentType = doc.content_type;
    /** @type {string | undefined} as it was written, such as gzip. The client unpacks nothing. */
    this.contentEncoding = doc.content_encoding;
    this.modified = new Date(doc.modified);
    this.expires = doc.expires ? new Date(doc.expires) : undefined;
  }

  bytes() {
    return bytesOf(this.data);
  }

  /** Throws a TypeError if the value is not UTF-8. */
  text() {
    return typeof this.data === 'string' ? this.data : decoder.decode(this.data);
  }

  /**
   * Integers beyond ±(2^53 − 1) become bigints.
   * @template [T=any]
   * @returns {Stated<T>}
   */
  json() {
    return parse(this.text());
  }
}

/** What a key holds. */
export class Entry {
  /**
   * @param {Key} key
   * @param {any} doc a key in a node's JSON
   */
  constructor(key, doc) {
    /** @type {any[]} */
    const values = doc.values ?? doc.siblings ?? (doc.modified ? [doc] : []);
    this.key = key;
    /** The values that no write has replaced. There are several after concurrent writes. */
    this.siblings = values.filter((value) => !value.deleted).map((value) => new Value(value));
    /** @type {string} A write with this context replaces exactly these siblings. */
    this.context = doc.context ?? '';
    this.etag = etagOf(doc.etag);
    /** Of a key in a strong bucket: the version with which it came into being. */
    this.fence = doc.fence ? BigInt(doc.fence) : undefined;
    /** Too few replicas have answered, so newer values may be missing. */
    this.degraded = Boolean(doc.degraded);
    serializable(this);
  }

  /** The only value. Throws Siblings if there are several. */
  get value() {
    if (this.siblings.length > 1) {
      throw new Siblings(`the key has ${this.siblings.length} concurrent values; read its siblings, or merge them with update`);
    }
    return this.siblings[0];
  }

  bytes() {
    return this.value.bytes();
  }

  text() {
    return this.value.text();
  }

  /**
   * @template [T=any]
   * @returns {Stated<T>}
   */
  json() {
    return this.value.json();
  }
}

/**
 * The ETag of a version, without what a proxy or the form of an answer has added.
 * @param {string | null | undefined} header
 */
export const etagOf = (header) => header?.replace(/^W\//, '').replace(/-object"$/, '"');

/**
 * @param {Input} value
 * @returns {{body: Uint8Array, type: string}} the body is a copy, so that a retry sends the same bytes
 */
export function encode(value) {
  if (typeof value === 'string') return { body: bytesOf(value), type: 'text/plain; charset=utf-8' };
  const type = 'application/octet-stream';
  if (ArrayBuffer.isView(value)) return { body: new Uint8Array(value.buffer, value.byteOffset, value.byteLength).slice(), type };
  if (value instanceof ArrayBuffer) return { body: new Uint8Array(value.slice(0)), type };
  if (Object.keys(value ?? {}).join() === 'json') return { body: bytesOf(stringify(value.json)), type: 'application/json' };
  throw new TypeError('a value is a string, bytes, or { json: anything }');
}

/**
 * Whether the bytes are one JSON value, or one on each line that is not blank.
 * @param {Uint8Array} bytes
 */
export function isJSON(bytes) {
  let text;
  try {
    text = decoder.decode(bytes);
  } catch {
    return false;
  }
  if (parses(text)) return true;
  const lines = text.split('\n').filter((line) => /[^ \t\r]/.test(line));
  return lines.length > 0 && lines.every(parses);
}

/** @param {string} text */
function parses(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** @param {Key} data */
export function bytesOf(data) {
  if (data instanceof Uint8Array) return data;
  if (typeof data !== 'string') throw new TypeError(`expected a string or a Uint8Array, not a value of the type ${typeof data}`);
  if (/\p{Surrogate}/u.test(data)) throw new TypeError('the string has half a character (a lone surrogate), which UTF-8 cannot hold');
  return encoder.encode(data);
}

/** @param {Uint8Array} bytes */
function latin1(bytes) {
  let text = '';
  for (let i = 0; i < bytes.length; i += 4096) text += String.fromCharCode(...bytes.subarray(i, i + 4096));
  return text;
}

/** @param {Key} data */
export const base64 = (data) => btoa(latin1(bytesOf(data)));

/**
 * Percent-encodes a part of a URL.
 * @param {Key} data
 */
export function escape(data) {
  if (typeof data === 'string' && /^[\w.~-]*$/.test(data)) return data;
  return latin1(bytesOf(data)).replace(/[^\w.~-]/g, (c) => `%${c.charCodeAt(0).toString(16).padStart(2, '0')}`);
}

/**
 * @param {string} text
 * @param {string} [encoding]
 * @returns {Key}
 */
export function fromJSON(text, encoding) {
  if (encoding !== 'base64') return text;
  const binary = atob(text);
  return new Uint8Array(binary.length).map((_, i) => binary.charCodeAt(i));
}

/**
 * A UUID of version 7. If an lww bucket cannot check for earlier attempts, the write gets the time in the UUID.
 * @returns {string}
 */
export function newIdempotencyKey() {
  const time = Date.now().toString(16).padStart(12, '0');
  const random = crypto.getRandomValues(new Uint8Array(10));
  random[0] = 0x70 | (random[0] & 0x0f); // the version
  random[2] = 0x80 | (random[2] & 0x3f); // the variant
  const digits = time + Array.from(random, (n) => n.toString(16).padStart(2, '0')).join('');
  return digits.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
}

/** 130 random bits, as 26 characters of base32. */
export const randomText = () => Array.from(crypto.getRandomValues(new Uint8Array(26)), (n) => 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567'[n % 32]).join('');

/**
 * Sets a key of a map that forgets its oldest keys.
 * @template V
 * @param {Map<string, V>} map
 * @param {number} most
 * @param {string} key
 * @param {V} value
 */
export function remember(map, most, key, value) {
  map.delete(key);
  map.set(key, value);
  if (map.size > most) map.delete(map.keys().next().value);
}
