// The map of the nodes and their links, with the buttons that disturb them.

import { nodeName } from '../chart.js';
import { colour } from '../cluster.js';
import { h, svg } from '../dom.js';
import { number } from '../format.js';
import { CITIES, lab } from './bench.js';

/** @typedef {import('./bench.js').LabNode} LabNode */

/** @param {number} i */
function place(i) {
  const turn = 2 * Math.PI * i / lab.nodes.length;
  return [112 * Math.sin(turn), -92 * Math.cos(turn) + (lab.nodes.length === 3 ? 22 : 0)];
}

/**
 * @param {number} i
 * @param {number} k
 */
function link(i, k) {
  const names = [lab.nodes[i].name, lab.nodes[k].name];
  const ways = lab.links.filter((l) => names.includes(l.from) && names.includes(l.to));
  const rtt = ways.reduce((sum, l) => sum + l.delay_ms, 0);
  const cuts = ways.filter((l) => l.cut);
  const [[x1, y1], [x2, y2]] = [place(i), place(k)];
  const label = ['', `✕ ${cuts[0]?.from} → ${cuts[0]?.to}`, '✕ cut'][cuts.length] || (rtt > 0 && `${number(rtt)} ms`);
  return svg('g', { class: cuts.length ? 'link cut' : 'link' },
    svg('line', { x1, y1, x2, y2 }), label && svg('text', { x: (x1 + x2) / 2, y: (y1 + y2) / 2 + 4 }, label));
}

export function drawMap() {
  const inCities = lab.links.some((l) => l.from === 'n1' && l.to === 'n3' && l.delay_ms === 75);
  return svg('svg', { class: 'map', viewBox: '-150 -122 300 244', role: 'img', 'aria-label': 'The nodes and their links' },
    lab.nodes.flatMap((_, i) => lab.nodes.slice(0, i).map((_other, k) => link(i, k))),
    lab.nodes.map(({ name, state }, i) => {
      const [x, y] = place(i);
      return svg('g', { class: `${colour(name)} ${state}` }, svg('circle', { cx: x, cy: y, r: 24 }), svg('text', { x, y: y + 5, class: 'name' }, name),
        svg('text', { x, y: y + (y < 0 ? -33 : 42) }, state === 'running' ? inCities && CITIES[name] : state));
    }));
}

/** @param {(path: string) => () => unknown} action  makes the listener that calls a route of the laboratory */
export function drawButtons(action) {
  const button = (/** @type {string} */ id, /** @type {string} */ text, /** @type {string} */ path) =>
    h('button', { id, class: 'quiet', click: action(path) }, text);
  const buttons = (/** @type {LabNode} */ { name, state }) => (state === 'stopped' ? button(`life-${name}`, 'Start', `nodes/${name}/start`) : [
    button(`slow-${name}`, 'Delay', `delay?from=${name}&rtt=150ms`),
    button(`cut-${name}`, 'Cut off', `cut?from=${name}`),
    state === 'frozen' ? button(`ice-${name}`, 'Thaw', `nodes/${name}/thaw`) : button(`ice-${name}`, 'Freeze', `nodes/${name}/freeze`),
    button(`life-${name}`, 'Kill', `nodes/${name}/kill`)]);
  return [...lab.nodes.map((n) => h('div', { class: 'faults' }, nodeName(n.name), buttons(n))),
    h('button', { id: 'reset', click: action('reset') }, 'End all faults')];
}
