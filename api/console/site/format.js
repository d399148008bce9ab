// Numbers, times and lists as text.

/**
 * @param {number} n
 * @param {number} digits  after the point, always shown
 */
export const number = (n, digits = 0) => n.toLocaleString('en-US', { minimumFractionDigits: digits, maximumFractionDigits: digits });

/** @param {number} ms */
export const duration = (ms) => (ms >= 1000 ? `${number(ms / 1000, 1)}\u00a0s` : `${number(ms, ms < 10 ? 1 : 0)}\u00a0ms`);

/**
 * A longer time, in its two largest units.
 * @param {number} seconds
 */
export function age(seconds) {
  const s = Math.ceil(seconds);
  if (s < 120) return `${s}\u00a0s`;
  if (s < 3600) return `${Math.floor(s / 60)}\u00a0min ${s % 60}\u00a0s`;
  const minutes = Math.ceil(s / 60);
  return `${number(Math.floor(minutes / 60))}\u00a0h ${minutes % 60}\u00a0min`;
}

/** @param {number} share  from 0 to 1 */
export const percent = (share) => `${number(100 * share, share > 0 && share < 0.1 ? 1 : 0)} %`;

/** @param {number} n */
export function bytes(n) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  const i = Math.min(Math.floor(Math.log2(Math.max(n, 1)) / 10), units.length - 1);
  return `${number(n / 1024 ** i, i ? 1 : 0)} ${units[i]}`;
}

/**
 * The local time, with the date unless that is today.
 * @param {string | number} time
 * @param {boolean} [seconds]
 */
export function clock(time, seconds) {
  const at = new Date(time);
  const day = at.toDateString() === new Date().toDateString() ? '' : `${at.toLocaleDateString('sv')} `;
  return day + at.toLocaleTimeString('en-GB', { hour: '2-digit', minute: '2-digit', second: seconds ? '2-digit' : undefined });
}

/**
 * How long ago something was, in one unit.
 * @param {string} time
 */
export function ago(time) {
  const minutes = Math.floor((Date.now() - Date.parse(time)) / 60000);
  if (minutes < 1) return 'just now';
  if (minutes < 120) return `${minutes}\u00a0min ago`;
  return minutes < 48 * 60 ? `${Math.floor(minutes / 60)}\u00a0h ago` : `${number(Math.floor(minutes / 1440))}\u00a0days ago`;
}

/**
 * Up to four names in a sentence.
 * @param {string[]} names
 */
export function list(names) {
  const shown = names.length > 4 ? [...names.slice(0, 3), `${names.length - 3} more`] : names;
  return shown.length < 2 ? shown.join('') : `${shown.slice(0, -1).join(', ')} and ${shown[shown.length - 1]}`;
}

/**
 * @param {number} n
 * @param {string} noun
 */
export const count = (n, noun) => `${number(n)} ${noun}${n === 1 ? '' : 's'}`;

/**
 * One word for a POSIX shell.
 * @param {string} text
 */
export const quote = (text) => (/^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);
