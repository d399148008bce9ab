// The names of keys. A key is bytes, so the pages hold it as a byte string: one character from 0 to 255 for each byte.
// Byte strings sort as the nodes sort keys.

import { h } from '../dom.js';

/** @param {string} raw  a byte string */
export const toBytes = (raw) => Uint8Array.from(raw, (c) => c.charCodeAt(0));

/** @param {Uint8Array} content */
export function fromBytes(content) {
  let raw = '';
  for (let i = 0; i < content.length; i += 8192) raw += String.fromCharCode(...content.subarray(i, i + 8192));
  return raw;
}

/** @param {string} text */
export const fromText = (text) => fromBytes(new TextEncoder().encode(text));

/**
 * Decodes UTF-8, and keeps a byte order mark. Other bytes give null.
 * @param {Uint8Array} content
 */
export function decode(content) {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(content);
  } catch {
    return null;
  }
}

/**
 * The byte string of a key in an answer.
 * @param {string} key
 * @param {string} [encoding]
 */
export const fromAnswer = (key, encoding) => (encoding === 'base64' ? atob(key) : fromText(key));

/** @param {string} raw */
export const escaped = (raw) => raw.replace(/[^\w.~-]/g, (c) => `%${c.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`);

/** @param {string} text */
const unescaped = (text) => fromText(text).replace(/%([\da-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));

/**
 * The text of a name, or null if a browser cannot show that text or take it from a field.
 * @param {string} raw
 */
function readable(raw) {
  const text = decode(toBytes(raw));
  return text === null || /\p{Cc}/u.test(text) ? null : text;
}

/**
 * A name as text. It is percent-encoded unless it is readable.
 * @param {string} raw
 */
export const label = (raw) => readable(raw) ?? escaped(raw).replaceAll('%2F', '/');

/**
 * A name on a page. The look of a percent-encoded name sets it apart from a key that has these very characters.
 * @param {string} raw
 */
export const nameOf = (raw) => readable(raw) ?? h('code', { class: 'escaped', title: 'This name is not text, so it is percent-encoded.' }, label(raw));

/**
 * A field for a name, with its title and a function that reads it.
 * @param {string} title
 * @param {string} raw
 * @param {import('../dom.js').Attributes} attributes
 */
export function nameField(title, raw, attributes) {
  const input = h('input', { ...attributes, value: label(raw), class: 'wide', spellcheck: 'false' });
  const plain = readable(raw) !== null;
  return { input, title: plain ? title : `${title}, percent-encoded`, read: () => (plain ? fromText : unescaped)(input.value) };
}

/**
 * Makes a path or a fragment with a query of byte strings. Empty parameters are left out.
 * @param {string} path
 * @param {Record<string, string | number | false | undefined>} parameters
 */
export function withNames(path, parameters) {
  const given = Object.entries(parameters).filter(([, value]) => value);
  return path + given.map(([name, value], i) => `${i ? '&' : '?'}${name}=${escaped(String(value))}`).join('');
}

/**
 * A parameter of the page's fragment, as a byte string. URLSearchParams would replace bytes that are not UTF-8.
 * @param {string} name
 */
export const parameter = (name) => unescaped(new RegExp(`[?&]${name}=([^&]*)`).exec(location.hash)?.[1].replaceAll('+', ' ') ?? '');

/**
 * Opens a fragment, even if it is the present one.
 * @param {string} fragment
 */
export function go(fragment) {
  if (fragment === location.hash) dispatchEvent(new Event('hashchange'));
  location.hash = fragment;
}

/**
 * The folder of a key or prefix, with its last slash.
 * @param {string} raw
 */
export const folderOf = (raw) => raw.slice(0, raw.lastIndexOf('/') + 1);

/**
 * Links from the list of buckets down to the folder of a name.
 * @param {string} bucket
 * @param {string} raw
 */
export function trail(bucket, raw) {
  const parts = raw.split('/').slice(0, -1);
  return h('p', { class: 'trail' }, h('a', { href: '#/buckets' }, 'Buckets'), h('a', { href: withNames('#/buckets', { bucket }) }, bucket),
    parts.map((part, i) => h('a', { href: withNames('#/buckets', { bucket, prefix: `${parts.slice(0, i + 1).join('/')}/` }) }, nameOf(`${part}/`))));
}
