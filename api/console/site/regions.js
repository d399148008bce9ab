// The regions, as the answering node's region sees them.

import { cluster, owners, silent } from './cluster.js';
import { badge, h, table } from './dom.js';
import { age, number } from './format.js';

/** @typedef {import('./cluster.js').Region} Region */

const LAG_LIMIT = 300; // seconds, as for `dunlin status` and the alert

/** The regions that should have a lag: those that hold copies, if the own one does, too. */
export function farRegions() {
  const holding = cluster.regions.filter((r) => r.copies > 0);
  return holding.some((r) => r.name === cluster.region) ? holding.filter((r) => r.name !== cluster.region) : [];
}

/** @param {Region} r */
export const lagsTooMuch = (r) => (r.lag_seconds ?? 0) > LAG_LIMIT;

/** @param {Region} r */
function lag(r) {
  if (!farRegions().includes(r)) return '–';
  if (r.lag_seconds === undefined) return 'unknown';
  return lagsTooMuch(r) ? badge('warn', [age(r.lag_seconds), r.lag_peer && ` at ${r.lag_peer}`]) : age(r.lag_seconds);
}

/** @param {Region} r */
function answering(r) {
  const members = owners().filter((m) => m.region === r.name);
  const n = members.filter((m) => !silent(m)).length;
  return badge(n === members.length ? 'good' : n ? 'warn' : 'bad', `${n} of ${members.length}`);
}

export const regionTable = () => table(['Region', 'Members that answer', 'Copies of a key#', 'Lag#'], cluster.regions.map((r) => [
  h('span', { class: 'pick' }, h('b', {}, r.name), r.name === cluster.region && h('small', {}, 'here')), answering(r), number(r.copies), lag(r)]));
