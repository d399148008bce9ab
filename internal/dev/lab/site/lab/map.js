// The map of the nodes and their links, with the buttons that disturb them.

import { nodeName } from '../chart.js';
import { colour } from '../cluster.js';
import { h, svg } from '../dom.js';
import { number } from '../format.js';
import { CITIES, lab, regions, way } from './bench.js';

/** @typedef {import('./bench.js').LabNode} LabNode */
/** @typedef {import('./bench.js').State} State */
/** @typedef {{x: number, y: number, r: number}} Place */
/** @typedef {{name: string, nodes: (LabNode & Place)[], x: number, y: number}} Site  a region, or a node without one */

/** The name of the reader on the map. */
export const CLIENT = 'you';

const SHOWN = 17; // characters of what a node holds

/**
 * @param {State} state
 * @returns {Site[]}
 */
function sites({ nodes }) {
  const names = [...new Set(nodes.map((n) => n.region ?? n.name))];
  return names.map((name, i) => {
    const turn = 2 * Math.PI * i / names.length;
    const [x, y] = [(names.length === 3 ? 142 : 126) * Math.sin(turn), -(names.length === 3 ? 124 : 96) * Math.cos(turn) + middle(names.length)];
    const own = nodes.filter((n) => (n.region ?? n.name) === name);
    const spread = own.length > 1 ? 18 + own.length / 3 : 0;
    const r = own[0].region ? Math.min(14, 52 / own.length) : Math.min(26, 170 / names.length);
    return { name, x, y, nodes: own.map((n, k) =>
      ({ ...n, r, x: x + spread * Math.sin(2 * Math.PI * k / own.length), y: y - spread * Math.cos(2 * Math.PI * k / own.length) })) };
  });
}

/**
 * The y of the middle of the sites. A triangle reaches further up than down.
 * @param {number} count  of the sites
 */
const middle = (count) => (count === 3 ? 30 : 0);

/**
 * Where the map has each node, and the client.
 * @param {State} state
 * @returns {Map<string, Place>}
 */
export function places(state) {
  const all = sites(state);
  return new Map(all.flatMap((s) => s.nodes).map((n) => /** @type {[string, Place]} */ ([n.name, n])))
    .set(CLIENT, { x: 0, y: middle(all.length) - 10, r: 16 });
}

/**
 * @param {State} state
 * @param {Site} a
 * @param {Site} b
 */
function link(state, a, b) {
  const has = (/** @type {Site} */ site, /** @type {string} */ name) => site.nodes.some((n) => n.name === name);
  const [there, back] = [[a, b], [b, a]].map(([from, to]) => state.links.filter((l) => has(from, l.from) && has(to, l.to)));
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

/**
 * @param {State} state
 * @param {Site} site
 * @param {import('./bench.js').Held} held
 */
function nodeSite(state, { nodes: [node], x, y }, held) {
  const { name, r } = node;
  const outwards = y < 0 ? -1 : 1;
  const inCities = way(state, 'n1', 'n2')?.delay_ms === 35 && way(state, 'n1', 'n3')?.delay_ms === 75;
  const caption = node.state === 'running' ? inCities && CITIES[name] : node.wiped ? 'disk wiped' : node.state;
  const holds = node.state === 'running' && held[name];
  const text = holds && (holds.length > SHOWN ? `${holds.slice(0, SHOWN - 1)}…` : holds);
  const [chipY, width] = [y + outwards * (r + 17), text ? 7.2 * text.length + 18 : 0];
  return svg('g', { class: `${colour(name)} ${node.state}`, 'data-node': name },
    svg('circle', { cx: x, cy: y, r }), svg('text', { x, y: y + 5, class: 'name' }, name),
    text && svg('g', { class: holds === 'nothing' ? 'holds empty' : 'holds' },
      svg('rect', { x: x - width / 2, y: chipY - 12, width, height: 24, rx: 12 }), svg('text', { x, y: chipY + 4 }, text)),
    caption && svg('text', { x, y: chipY + 4 + (text ? outwards * 24 : 0), class: 'caption' }, caption));
}

/** @param {Site} site */
function regionSite({ name, nodes, x, y }) {
  return svg('g', { class: 'region' }, svg('circle', { cx: x, cy: y, r: 39, class: 'ground' }), svg('text', { x, y: y + (y < 0 ? -46 : 56) }, name),
    nodes.map((n) => svg('g', { class: `${colour(n.name)} ${n.state}` }, svg('title', {}, `${n.name}: ${n.state}`),
      svg('circle', { cx: n.x, cy: n.y, r: n.r }), n.r > 10 && svg('text', { x: n.x, y: n.y + 4, class: 'name' }, n.name))));
}

/**
 * @param {State} state
 * @param {import('./bench.js').Held} held
 * @param {{under?: SVGElement, over?: SVGElement[]}} layers  what a replay draws under and over the nodes
 */
export function drawMap(state, held, { under, over } = {}) {
  const all = sites(state);
  return svg('svg', { class: 'map', viewBox: '-196 -160 392 320', role: 'img', 'aria-label': 'The nodes and their links' },
    all.flatMap((a, i) => all.slice(0, i).map((b) => link(state, a, b))), under,
    all.map((site) => (site.nodes[0].region ? regionSite(site) : nodeSite(state, site, held))), over);
}

/** @param {(path: string) => () => unknown} action  makes the listener that calls a route of the laboratory */
export function drawButtons(action) {
  const button = (/** @type {string} */ id, /** @type {string} */ text, /** @type {string} */ path) =>
    h('button', { id, class: 'quiet', click: action(path) }, text);
  const buttons = (/** @type {LabNode} */ { name, state, wiped }) => (state === 'stopped' ? button(`life-${name}`, wiped ? 'Replace' : 'Start', `nodes/${name}/start`) : [
    button(`slow-${name}`, 'Delay', `delay?from=${name}&rtt=150ms`),
    lab.links.filter((l) => l.from === name && l.cut).length === lab.nodes.length - 1
      ? button(`cut-${name}`, 'Connect', `heal?from=${name}`) : button(`cut-${name}`, 'Cut off', `cut?from=${name}`),
    state === 'frozen' ? button(`ice-${name}`, 'Thaw', `nodes/${name}/thaw`) : button(`ice-${name}`, 'Freeze', `nodes/${name}/freeze`),
    button(`life-${name}`, 'Kill', `nodes/${name}/kill`)]);
  const row = (/** @type {LabNode} */ n) => h('div', { class: 'faults' }, nodeName(n.name), buttons(n));
  const group = (/** @type {{name: string, nodes: LabNode[]}} */ { name, nodes }) =>
    [h('div', { class: 'faults region' }, h('h3', {}, name), button(`isolate-${name}`, 'Cut the region off', `cut?from=${name}`)), ...nodes.map(row)];
  return [...(regions().length ? regions().flatMap(group) : lab.nodes.map(row)),
    h('button', { id: 'reset', click: action('reset') }, 'End all faults')];
}
