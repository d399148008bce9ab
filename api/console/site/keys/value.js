// One stored value: its bytes, whether a text area can edit it, and whether new bytes fit its type.

import { h } from '../dom.js';
import { bytes, clock } from '../format.js';
import { decode, toBytes } from './names.js';

/** @typedef {{content_type: string, content_encoding?: string, expires?: string}} Properties */
/** @typedef {Properties & {value: string, encoding: string, modified: string}} Value */

const SHOWN = 64 << 10; // characters of a value; the rest is a download
const BOM = '\ufeff';

/** @param {Value} v */
export const bytesOf = (v) => (v.encoding === 'base64' ? toBytes(atob(v.value)) : new TextEncoder().encode(v.value));

/** @param {Properties} p */
export const isJSON = (p) => /^[^;]*[/+]json\s*(;|$)/i.test(p.content_type);

/** @param {Properties} p */
const otherCharset = (p) => /;\s*charset="?(?!"|utf-?8)([^;"]+)/i.exec(p.content_type)?.[1];

/** @param {Value} v */
export const isText = (v) => v.encoding === 'utf-8' && !v.content_encoding && !/[^\P{Cc}\t\n\r]/u.test(v.value);

/**
 * Says why a text area cannot edit a value. It returns '' if one can.
 * @param {Value} v
 */
export function obstacle(v) {
  if (v.content_encoding) return `it is packed with ${v.content_encoding}`;
  if (!isText(v)) return 'it is not UTF-8 text';
  if (v.value.length > SHOWN) return `it is larger than ${SHOWN >> 10} KiB`;
  if (v.value.includes('\r') && /[\r\n]/.test(v.value.replaceAll('\r\n', ''))) return 'a text area would change its line ends';
  return otherCharset(v) && /\P{ASCII}/u.test(v.value) ? `its charset is ${otherCharset(v)}` : '';
}

/**
 * The text of a value in a text area, which has no byte order mark and ends each line with LF.
 * @param {Value} v
 */
export const toDraft = (v) => v.value.slice(v.value.startsWith(BOM) ? 1 : 0).replaceAll('\r\n', '\n');

/**
 * The bytes of a draft, with the byte order mark and the line ends of the value that it came from.
 * @param {string} draft
 * @param {Value} [v]
 */
export const fromDraft = (draft, v) =>
  new TextEncoder().encode((v?.value.startsWith(BOM) ? BOM : '') + (v?.value.includes('\r\n') ? draft.replaceAll('\n', '\r\n') : draft));

/**
 * Says why bytes are not JSON. It returns '' if they are.
 * @param {Uint8Array} content
 */
export function jsonError(content) {
  const text = decode(content);
  if (text === null) return 'it is not UTF-8';
  try {
    JSON.parse(text.replace(/^\ufeff/, ''));
    return '';
  } catch (error) {
    return /** @type {Error} */ (error).message;
  }
}

/**
 * Says why bytes do not fit the properties that they would be stored with. It returns '' if they fit.
 * @param {Uint8Array} content
 * @param {Properties} p
 * @param {boolean} typed  The user has typed the content, so it is UTF-8.
 */
export function misfit(content, p, typed) {
  if (p.content_encoding) {
    const fits = !typed && (p.content_encoding !== 'gzip' || (content[0] === 0x1f && content[1] === 0x8b));
    return fits ? '' : `The key’s value is packed with ${p.content_encoding}. Choose a file that is packed in the same way.`;
  }
  if (typed && otherCharset(p) && content.some((b) => b > 127)) return `The form writes UTF-8, but the charset is ${otherCharset(p)}. Use a file.`;
  const error = isJSON(p) && jsonError(content);
  return error ? `The value is not valid JSON: ${error}.` : '';
}

/**
 * @param {Value} v
 * @param {string} name
 */
function download(v, name) {
  const href = URL.createObjectURL(new Blob([bytesOf(v)], { type: 'application/octet-stream' }));
  h('a', { href, download: name + (v.content_encoding === 'gzip' ? '.gz' : '') }).click();
  URL.revokeObjectURL(href);
}

/** @param {Uint8Array} content */
const hexadecimal = (content) =>
  [...content.subarray(0, 64)].map((b) => b.toString(16).padStart(2, '0')).join(' ') + (content.length > 64 ? ' …' : '');

/**
 * @param {Value} v
 * @param {string} name  of a download
 * @param {import('../dom.js').Child} [action]
 */
export function valueBox(v, name, action) {
  const content = bytesOf(v);
  const text = isText(v);
  const facts = [v.content_type, v.content_encoding, bytes(content.length), text && v.value.startsWith(BOM) && 'BOM',
    text && v.value.includes('\r\n') && 'CRLF', `written ${clock(v.modified)}`, v.expires && `expires ${clock(v.expires)}`];
  return h('div', { class: 'value' },
    text ? h('pre', { tabindex: 0 }, v.value.slice(0, SHOWN), v.value.length > SHOWN && '…') : h('pre', { class: 'bytes' }, hexadecimal(content)),
    h('div', { class: 'facts' }, h('small', {}, facts.filter(Boolean).map((fact, i) => [i > 0 && ' · ', h('span', {}, fact)])),
      h('button', { class: 'quiet download', click: () => download(v, name) }, 'Download')),
    action);
}
