// The ring. The inner band is the hash space, each partition in the colour of its first primary. The outer arcs are the
// members, as long as their shares, and grouped by zone. With several regions, each has a band, and they group the arcs.

import { cluster, colour, owners, regional, ringMembers, silent } from './cluster.js';
import { svg } from './dom.js';
import { count, number, percent } from './format.js';

/** @typedef {{partition: number, replicas: {node: string, role: string}[]}} Placement */
/** @typedef {{member: import('./cluster.js').Member, from: number, to: number}} Slice  Angles are turns from the top. */

const BAND = 86;
const ARCS = 128;
const ZONES = 150;
const LABELLED = 16; // with more members, only the notable ones have a label

/**
 * @param {number} radius
 * @param {number} turn
 */
function point(radius, turn) {
  return [radius * Math.sin(2 * Math.PI * turn), -radius * Math.cos(2 * Math.PI * turn)].map((x) => +x.toFixed(2));
}

/**
 * @param {number} radius
 * @param {number} from
 * @param {number} to
 */
const arc = (radius, from, to) => `M${point(radius, from)}A${radius} ${radius} 0 ${Math.abs(to - from) > 0.5 ? 1 : 0} ${to > from ? 1 : 0} ${point(radius, to)}`;

/** @param {Slice} s */
const middle = (s) => (s.from + s.to) / 2;

/**
 * The name of the outer arc that a member is under.
 * @param {import('./cluster.js').Member} m
 */
const groupOf = (m) => (regional() ? m.region : m.zone);

/** @returns {Slice[]} */
function slices() {
  const members = owners().sort((a, b) => (a.region ?? '').localeCompare(b.region ?? '') || a.zone.localeCompare(b.zone));
  const total = members.reduce((sum, m) => sum + m.partitions, 0);
  const sizes = members.map((m) => Math.max(m.partitions, total / members.length / 3, 1)); // a joining member owns nothing yet
  const scale = sizes.reduce((a, b) => a + b, 0);
  const gap = Math.min(0.008, 0.15 / members.length);
  let at = 0;
  return members.map((member, i) => {
    const from = at;
    at += sizes[i] / scale;
    return { member, from: from + gap, to: at - gap };
  });
}

/**
 * The regions that hold copies.
 * @param {import('./cluster.js').Ring} ring
 */
function regionsOf(ring) {
  const members = ringMembers(ring);
  return [...new Set(ring.owners[0].flatMap((i) => members[i] ?? []).map((m) => m.region))].sort();
}

/** @param {import('./cluster.js').Ring} ring */
function band(ring) {
  const step = Math.ceil(ring.partitions / 256); // finer lines would blur
  const paths = ring.members.map(() => '');
  const members = ringMembers(ring);
  const regions = regionsOf(ring);
  const width = Math.min(10, 28 / regions.length - 2);
  regions.forEach((region, k) => {
    const radius = BAND + (width + 2) * ((regions.length - 1) / 2 - k);
    for (let p = 0; p < ring.partitions; p += step) {
      const first = ring.owners[p].find((i) => members[i]?.region === region) ?? ring.owners[p][0];
      paths[first] += `M${point(radius - width / 2, p / ring.partitions)}L${point(radius + width / 2, p / ring.partitions)}`;
    }
  });
  return paths.map((d, i) => {
    const m = members[i];
    return m && svg('path', { d, class: `tick ${colour(m.name)}${silent(m) ? ' silent' : ''}` });
  });
}

/**
 * @param {Slice} slice
 * @param {boolean} labelled
 * @param {boolean} faded
 */
function memberArc(slice, labelled, faded) {
  const { member: m } = slice;
  const share = percent(m.partitions / (cluster.ring?.owners.length ?? 1));
  const detail = silent(m) ? '✕ silent' : m.state === 'member' ? cluster.ring && share : m.state;
  const [x, y] = point(groupOf(m) ? 184 : 172, middle(slice));
  return svg('g', { class: `${colour(m.name)} ${silent(m) ? 'silent' : m.state}${faded ? ' faded' : ''}` },
    svg('title', {}, `${m.name}: a replica of ${count(m.partitions, 'partition')}`),
    svg('path', { d: arc(ARCS, slice.from, slice.to), class: 'arc' }),
    labelled && svg('text', { x, y: y - 2, class: 'name' }, m.name.length > 10 ? `${m.name.slice(0, 9)}…` : m.name),
    labelled && svg('text', { x, y: y + 13, class: 'detail' }, detail));
}

/** @param {Slice[]} all */
function groupArcs(all) {
  return [...new Set(all.map((s) => groupOf(s.member)))].filter(Boolean).map((group, i) => {
    const own = all.filter((s) => groupOf(s.member) === group);
    const [from, to] = [own[0].from, own[own.length - 1].to];
    const low = from > 0.25 && from < 0.72; // there the path runs backwards, so that the name is upright
    return svg('g', { class: regional() && 'region' }, svg('path', { id: `zone${i}`, d: low ? arc(ZONES - 7, to, from) : arc(ZONES - 7, from, to), class: 'zone' }),
      svg('text', { class: `detail zone-name${low ? ' low' : ''}`, dy: low ? 12 : -4 }, svg('textPath', { href: `#zone${i}`, startOffset: low && '100%' }, group)));
  });
}

/**
 * A curve inside the arcs, from a point to a member.
 * @param {number[]} start
 * @param {Slice} target
 * @param {string} kind
 */
function chord(start, target, kind) {
  const end = point(ARCS - 16, middle(target));
  const [cx, cy] = end;
  return svg('g', { class: colour(target.member.name) },
    svg('path', { d: `M${start}Q0 0 ${end}`, class: `chord ${kind}` }), svg('circle', { cx, cy, r: 4, class: 'end' }));
}

/**
 * Draws the ring, with the partitions that move now, or with the replicas of one key.
 * @param {Placement} [key]
 */
export function drawRing(key) {
  const all = slices();
  const { ring } = cluster;
  const sliceOf = (/** @type {string} */ name) => all.filter((s) => s.member.name === name);
  const holds = (/** @type {Slice} */ s) => key?.replicas.some((r) => r.node === s.member.name) ?? false;
  const notable = (/** @type {Slice} */ s) => all.length <= LABELLED || holds(s) || silent(s.member) || s.member.state !== 'member';
  const spot = key && point(BAND, ring ? key.partition % ring.partitions / ring.partitions : 0);
  const chords = key && spot
    ? key.replicas.flatMap((r) => sliceOf(r.node).map((s) => chord(spot, s, r.role)))
    : all.flatMap((to) => (to.member.transfers?.from ?? []).flatMap(sliceOf).map((s) => chord(point(ARCS - 12, middle(s)), to, 'moving')));
  const label = key ? `The key is in partition ${key.partition}` : `The ring with ${count(all.length, 'member')}`;
  return svg('svg', { class: 'ring', viewBox: '-200 -190 400 385', role: 'img', 'aria-label': label },
    ring && band(ring), groupArcs(all), chords,
    all.map((s) => memberArc(s, notable(s), Boolean(key) && !holds(s))),
    spot && svg('circle', { cx: spot[0], cy: spot[1], r: 8, class: 'spot' }),
    !chords.length && ring && [
      svg('text', { y: 2, class: 'figure' }, `N = ${ring.n}`),
      svg('text', { y: 22, class: 'detail' }, regional() ? `in ${regionsOf(ring).length > 1 ? 'each region' : regionsOf(ring)[0]}` : `${number(ring.partitions)} partitions`)]);
}
