// The last events. Each node keeps its own list, and the page merges several.

import { request, withQuery } from './api.js';
import { silent } from './cluster.js';
import { badge, h } from './dom.js';
import { clock, list, number } from './format.js';

/** @typedef {import('./cluster.js').Member} Member */
/** @typedef {{time: string, kind: string, member?: string, text: string, count: number}} NodeEvent */
/** @typedef {NodeEvent & {at: number, seenBy: string[]}} Merged */

const SHOWN = 50;
const SAME_WITHIN = 30 * 1000; // nodes notice one event at different times, and their clocks differ

/** The kinds of events that all members see. */
const SHARED = ['down', 'up', 'change', 'healing', 'quota'];

/** @type {Record<string, import('./dom.js').Tone>} The other kinds are plain. */
const TONES = { down: 'bad', error: 'bad', warning: 'warn', quota: 'warn', healing: 'warn', up: 'good', recovered: 'good', backup: 'good' };

/** @type {Map<string, NodeEvent[]>} The events of a node stay while the node is silent. */
const known = new Map();

/**
 * Asks those of the members that answer. An older program refuses, and the list does without it.
 * @param {Member[]} members
 * @param {AbortSignal} signal
 */
export const loadEvents = (members, signal) => Promise.all(members.filter((m) => m.vitals && !silent(m)).map(async ({ name }) => {
  const answer = await request(withQuery('cluster/events', { node: name }), { signal, limit: 6000 });
  if (answer.json?.events) known.set(name, answer.json.events);
}));

/**
 * Merges the lists of some nodes, the newest event first. An event that several nodes have seen appears once.
 * @param {string[]} names
 */
function merged(names) {
  const all = names.flatMap((name) => (known.get(name) ?? []).map((e) => ({ ...e, at: Date.parse(e.time), seenBy: [name] })));
  /** @type {Merged[]} */
  const out = [];
  for (const e of all.sort((a, b) => a.at - b.at)) {
    const same = SHARED.includes(e.kind) && out.find((o) => e.at - o.at < SAME_WITHIN && o.text === e.text && !o.seenBy.includes(e.seenBy[0]));
    if (same) same.seenBy.push(e.seenBy[0]);
    else out.unshift(e);
  }
  return out;
}

/** @param {Merged} e */
function line(e) {
  const logged = e.kind === 'warning' || e.kind === 'error';
  const notes = [e.count > 1 && `${number(e.count)} times`, SHARED.includes(e.kind) && `seen by ${list(e.seenBy.sort())}`].filter(Boolean);
  return h('li', {}, h('time', { datetime: e.time }, clock(e.at, true)), h('span', {}, badge(TONES[e.kind] ?? 'plain', e.kind)),
    h('span', {}, logged && `${e.member} logged: `, `${e.text}.`), notes.length > 0 && h('small', {}, notes.join(', ')));
}

/**
 * @param {Member[]} members  whose lists are merged
 * @param {string} [about]  keep only the events that concern this member, or that it has seen
 */
export function eventList(members, about) {
  const names = members.map((m) => m.name);
  const shown = merged(names).filter((e) => !about || e.member === about || e.seenBy.includes(about)).slice(0, SHOWN);
  const missing = names.filter((name) => !known.has(name));
  return [
    shown.length > 0 && h('ol', {}, shown.map(line)),
    missing.length > 0 && h('p', { class: 'note' }, `The list lacks the events of ${list(missing)}. A silent node and an older program report none.`)];
}
