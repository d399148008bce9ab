// The map of the nodes and their links, with the buttons that disturb them.

import { nodeName } from '../chart.js';
import { colour } from '../cluster.js';
import { h, svg } from '../dom.js';
import { number } from '../format.js';
import { CITIES, lab, regions } from './bench.js';

/** @typedef {import('./bench.js').LabNode} LabNode */
/** @typedef {{name: string, nodes: LabNode[], x: number, y: number}} Site  a region, or a node without one */

/** @returns {Site[]} */
function sites() {
  const all = regions().length ? regions() : lab.nodes.map((n) => ({ name: n.name, nodes: [n] }));
  return all.map((site, i) => {
    const turn = 2 * Math.PI * i / all.length;
    return { ...site, x: (regions().length ? 104 : 112) * Math.sin(turn), y: -(regions().length ? 84 : 92) * Math.cos(turn) + (all.length === 3 ? 22 : 0) };
  });
}

/**
 * @param {Site} a
 * @param {Site} b
 */
function link(a, b) {
  const has = (/** @type {Site} */ site, /** @type {string} */ name) => site.nodes.some((n) => n.name === name);
  const [there, back] = [[a, b], [b, a]].map(([from, to]) => lab.links.filter((l) => has(from, l.from) && has(to, l.to)));
  const pairs = a.nodes.length * b.nodes.length;
  const rtt = [...there, ...back].reduce((sum, l) => sum + l.delay_ms, 0) / pairs;
  const [cutThere, cutBack] = [there, back].map((ways) => ways.filter((l) => l.cut).length);
  let label = rtt > 0 && `${number(rtt)} ms`;
  if (cutThere === pairs && cutBack === pairs) label = '✕ cut';
  else if (cutThere === pairs && !cutBack) label = `✕ ${a.name} → ${b.name}`;
  else if (cutBack === pairs && !cutThere) label = `✕ ${b.name} → ${a.name}`;
  else if (cutThere || cutBack) label = '✕ partly';
  return svg('g', { class: cutThere || cutBack ? 'link cut' : 'link' },
    svg('line', { x1: a.x, y1: a.y, x2: b.x, y2: b.y }), label && svg('text', { x: (a.x + b.x) / 2, y: (a.y + b.y) / 2 + 4 }, label));
}

/** @param {Site} site */
function nodeSite({ nodes: [{ name, state }], x, y }) {
  const inCities = lab.links.some((l) => l.from === 'n1' && l.to === 'n3' && l.delay_ms === 75);
  return svg('g', { class: `${colour(name)} ${state}` }, svg('circle', { cx: x, cy: y, r: 24 }), svg('text', { x, y: y + 5, class: 'name' }, name),
    svg('text', { x, y: y + (y < 0 ? -33 : 42) }, state === 'running' ? inCities && CITIES[name] : state));
}

/** @param {Site} site */
function regionSite({ name, nodes, x, y }) {
  const spread = nodes.length > 1 ? 16 + nodes.length / 3 : 0;
  const r = Math.min(13, 48 / nodes.length);
  return svg('g', { class: 'region' }, svg('circle', { cx: x, cy: y, r: 35, class: 'ground' }), svg('text', { x, y: y + (y < 0 ? -41 : 51) }, name),
    nodes.map((n, i) => {
      const turn = 2 * Math.PI * i / nodes.length;
      const [cx, cy] = [x + spread * Math.sin(turn), y - spread * Math.cos(turn)];
      return svg('g', { class: `${colour(n.name)} ${n.state}` }, svg('title', {}, `${n.name}: ${n.state}`),
        svg('circle', { cx, cy, r }), r > 10 && svg('text', { x: cx, y: cy + 4, class: 'name' }, n.name));
    }));
}

export function drawMap() {
  const all = sites();
  const viewBox = regions().length && all.length !== 3 ? '-150 -140 300 280' : '-150 -122 300 244';
  return svg('svg', { class: 'map', viewBox, role: 'img', 'aria-label': 'The nodes and their links' },
    all.flatMap((a, i) => all.slice(0, i).map((b) => link(a, b))), all.map(regions().length ? regionSite : nodeSite));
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
  const row = (/** @type {LabNode} */ n) => h('div', { class: 'faults' }, nodeName(n.name), buttons(n));
  const group = (/** @type {{name: string, nodes: LabNode[]}} */ { name, nodes }) =>
    [h('div', { class: 'faults region' }, h('h3', {}, name), button(`isolate-${name}`, 'Cut the region off', `cut?from=${name}`)), ...nodes.map(row)];
  return [...(regions().length ? regions().flatMap(group) : lab.nodes.map(row)),
    h('button', { id: 'reset', click: action('reset') }, 'End all faults')];
}
