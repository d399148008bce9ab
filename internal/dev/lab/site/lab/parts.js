// Elements that several steps use.

import { timeline } from '../chart.js';
import { h } from '../dom.js';

/** @typedef {import('../dom.js').Child} Child */
/** @typedef {(run: import('./bench.js').Run) => Promise<Child>} Work  returns what it has found */

/**
 * A guided step.
 * @typedef {object} Step
 * @property {string} name  in the URL
 * @property {string} label  in the row of steps
 * @property {string} title
 * @property {string} question
 * @property {string} text
 * @property {string} action
 * @property {'all nodes' | 'nothing'} [needs]  'all nodes': it cannot run beside the reader's cuts and stopped nodes. 'nothing': any cluster will do
 * @property {(signal: AbortSignal) => {controls?: Child, run: Work, second?: {action: string, run: Work}, below?: Child}} open
 *   controls stand before the button, and below under it
 */

/**
 * A slider from 1 to N.
 * @param {string} name
 * @param {string} meaning
 * @param {number} start
 * @param {{changed?: () => void, max?: number}} options
 */
export function slider(name, meaning, start, { changed, max = 3 } = {}) {
  const shown = h('b', {}, `${name} = ${start}`);
  const input = h('input', {
    id: `slider-${name}`, type: 'range', min: 1, max, value: start,
    input: () => { shown.textContent = `${name} = ${input.value}`; changed?.(); },
  });
  return { element: h('label', { class: 'slider' }, shown, input, h('small', {}, meaning)), value: () => Number(input.value) };
}

/**
 * A large figure with its caption.
 * @param {string} id
 * @param {string} value
 * @param {string} caption
 * @param {import('../dom.js').Child} [more]
 */
export const figure = (id, value, caption, more) =>
  h('div', { class: 'stat' }, h('b', { id }, value), h('span', {}, caption), more);

/**
 * One mark for each read.
 * @param {boolean[]} missed
 */
export const marks = (missed) =>
  h('div', { class: 'marks', 'aria-hidden': 'true' }, missed.map((miss) => h('span', { class: miss ? 'bad' : 'good' })));

/**
 * Time lines on one scale: the longest fills the width.
 * @param {[string, import('../chart.js').Step[]][]} traces  each with its heading
 */
export function timelines(traces) {
  const lengths = traces.map(([, trace]) => Math.max(1, ...trace.map((s) => s.us)));
  return traces.map(([heading, trace], i) =>
    h('div', { class: 'scaled', '--share': lengths[i] / Math.max(...lengths) }, h('h3', {}, heading), timeline(trace)));
}
