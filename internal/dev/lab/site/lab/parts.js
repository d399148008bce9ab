// Elements that several steps use.

import { h } from '../dom.js';

/**
 * A guided step. `run` returns what it has found; `controls` are its sliders.
 * @typedef {object} Step
 * @property {string} name  in the URL
 * @property {string} title
 * @property {string} question
 * @property {string} text
 * @property {string} action
 * @property {() => {controls?: import('../dom.js').Child, run: (run: import('./bench.js').Run) => Promise<import('../dom.js').Child>}} open
 */

/**
 * A slider from 1 to 3.
 * @param {string} name
 * @param {string} meaning
 * @param {number} start
 * @param {() => void} [changed]
 */
export function slider(name, meaning, start, changed) {
  const shown = h('b', {}, `${name} = ${start}`);
  const input = h('input', {
    id: `slider-${name}`, type: 'range', min: 1, max: 3, value: start,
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
