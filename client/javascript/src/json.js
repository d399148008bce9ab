// JSON that keeps large integers. Without that, an update would round the 64-bit ids that programs in other languages have written.

// An escape, a quote or a number. A pattern for whole strings would overflow the stack on long ones.
const TOKEN = /\\.|"|-?\d[\d.eE+-]*/g;

/** A text that no data contains. It marks an integer while that passes through the built-in JSON as a string. */
const newMark = () => `bigint${crypto.getRandomValues(new Uint32Array(4)).join('')}:`;

/**
 * Like JSON.parse, but an integer beyond ±(2^53 − 1) becomes a bigint.
 * @param {string} text
 * @returns {any}
 */
export function parse(text) {
  const plain = JSON.parse(text);
  if (!/\d{16}/.test(text)) return plain;
  const mark = newMark();
  let quoted = false;
  const marked = text.replace(TOKEN, (token) => {
    if (token === '"') quoted = !quoted;
    return !quoted && /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${mark}${token}"` : token;
  });
  return JSON.parse(marked, (_, v) => (typeof v === 'string' && v.startsWith(mark) ? BigInt(v.slice(mark.length)) : v));
}

/**
 * Like JSON.stringify, but a bigint becomes a number.
 * @param {unknown} value
 */
export function stringify(value) {
  let mark = '';
  const text = JSON.stringify(value, (_, v) => {
    if (typeof v === 'number' && !Number.isFinite(v)) throw new TypeError(`JSON cannot hold ${v}`); // as null, it would delete a field
    if (typeof v !== 'bigint') return v;
    mark = mark || newMark();
    return mark + v;
  });
  if (text === undefined) throw new TypeError(`JSON cannot hold a value of the type ${typeof value}`);
  return mark ? text.replace(new RegExp(`"${mark}(-?\\d+)"`, 'g'), '$1') : text;
}

/**
 * Lets JSON.stringify take a result whose fence is a bigint. A fence is below 2^53, so a number holds it exactly.
 * @template {{fence?: bigint}} T
 * @param {T} result
 */
export const serializable = (result) => (result.fence === undefined ? result : Object.defineProperty(result, 'toJSON', { value: toJSON }));

/** @this {{fence?: bigint}} */
function toJSON() {
  return { ...this, fence: this.fence === undefined ? undefined : Number(this.fence) };
}
