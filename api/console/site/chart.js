// Charts: lines over time, bars, and the time line of a trace. Labels are HTML, so they keep their size on a narrow page.

import { colour } from './cluster.js';
import { h, svg } from './dom.js';
import { clock, duration } from './format.js';

/**
 * The next of 1, 2, 5, 10, … from a value on. An axis that ends there seldom moves.
 * @param {number} value
 */
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value || 1));
  return power * ([1, 2, 5].find((x) => x * power >= value) ?? 10);
}

/**
 * A node's name beside its colour.
 * @param {string} name
 */
export const nodeName = (name) => h('span', { class: `node ${colour(name)}` }, name);

/**
 * @param {{name: string, kind?: string, points: [number, number][]}[]} series  Unix milliseconds and values; kind: the colour, if it is no node's
 * @param {{from: number, to: number, step: number, unit: number, format: (value: number) => string, time?: (t: number) => string}} axes
 *   A line breaks where samples are missing. The top of the chart is a round number of units.
 */
export function lines(series, { from, to, step, unit, format, time = clock }) {
  const top = unit * roundUp(Math.max(0, ...series.flatMap((s) => s.points.map(([, v]) => v))) / unit);
  const path = (/** @type {[number, number][]} */ points) => points.map(([t, v], i) =>
    `${i && t - points[i - 1][0] < 2.5 * step ? 'L' : 'M'}${(100 * (t - from) / (to - from)).toFixed(2)} ${(100 - 100 * v / top).toFixed(2)}h0`).join('');
  return h('div', { class: 'chart' },
    h('span', { class: 'axis' }, format(top)),
    svg('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none', 'aria-hidden': 'true' },
      svg('path', { d: 'M0 0H100M0 50H100M0 100H100', class: 'grid' }),
      series.map((s) => svg('path', { d: path(s.points), class: `line ${s.kind ?? colour(s.name)}` }, svg('title', {}, s.name)))),
    h('span', { class: 'axis ends' }, h('span', {}, time(from)), h('span', {}, time(to))));
}

/**
 * @param {{label: import('./dom.js').Child, value: number, text: string, kind?: string}[]} rows
 * @param {number} [top]  the value of a full bar
 */
export function bars(rows, top = Math.max(...rows.map((r) => r.value))) {
  return h('div', { class: 'bars' }, rows.map((r) => [
    h('span', {}, r.label),
    h('span', { class: 'track' }, h('span', { class: `bar ${r.kind ?? 'c0'}`, '--size': r.value / (top || 1) })),
    h('b', { class: 'number', 'data-value': r.value }, r.text)]));
}

/** @typedef {{us: number, node: string, kind: string, detail?: string}} Step */

/** The steps that begin a wait for a node, and the words for them. */
const BEGINS = new Map([
  ['mint', 'applied'], ['send', 'sent'], ['hint', 'sent as a hint'], ['ask', 'asked'],
  ['read', 'read sent'], ['prepare', 'prepare sent'], ['accept', 'accept sent'],
]);

/**
 * Pairs each step that begins a wait with the node's answer. In a strong bucket, an answer names the phase that it belongs to.
 * @param {Step[]} steps
 */
export function spans(steps) {
  /** @type {{begin: Step, end?: Step}[]} */
  const out = [];
  for (const step of steps) {
    const open = out.find(({ begin, end }) => begin.node === step.node && !end
      && (step.kind === 'answer' || step.detail?.startsWith(`${begin.kind}:`)));
    if (BEGINS.has(step.kind)) out.push({ begin: step });
    else if (open) open.end = step;
    else if (step.kind === 'answer') out.push({ begin: step, end: step }); // the coordinator has read its own copy
  }
  return out;
}

/** @param {Step} end */
function outcome({ kind, detail = 'answered' }) {
  if (kind === 'vote') return 'voted';
  if (kind === 'refusal') return `refused (${detail})`;
  return detail === 'fsynced' ? 'on disk and acknowledged' : detail;
}

/**
 * Draws a trace: a lane for each wait, and a line at the moment of the answer to the client.
 * @param {Step[]} steps
 */
export function timeline(steps) {
  const total = Math.max(1, ...steps.map((s) => s.us));
  const lanes = spans(steps).map(({ begin, end }) => [
    nodeName(begin.node),
    h('div', { class: 'lane', 'data-ms': end && end.us / 1000 },
      h('span', { class: `span ${colour(begin.node)}${end ? '' : ' open'}`, '--from': begin.us / total, '--size': ((end?.us ?? total) - begin.us) / total }),
      h('span', { class: 'words' }, begin !== end && `${BEGINS.get(begin.kind)} at ${duration(begin.us / 1000)} → `,
        end ? `${outcome(end)} at ${duration(end.us / 1000)}` : 'not waited for'))]);
  return h('div', { class: 'timeline' }, lanes,
    h('span', {}), h('b', { class: 'answered', 'data-ms': total / 1000 }, `client answered at ${duration(total / 1000)}`));
}
