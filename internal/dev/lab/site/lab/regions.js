// The steps of a laboratory with regions.

import { sleep } from '../api.js';
import { bars, lines } from '../chart.js';
import { badge, field, h, notice, select, table } from '../dom.js';
import { age, duration } from '../format.js';
import { median, regions } from './bench.js';

/** @typedef {import('./bench.js').Run} Run */

const WRITE = { method: 'PUT', body: 'hello' };

/**
 * The median time of five writes through one node.
 * @param {Run} run
 * @param {string} node
 * @param {string} w
 */
async function timeWrites(run, node, w) {
  const times = [];
  for (let k = 0; k < 5; k++) times.push((await run.must(node, `${run.key()}?w=${w}`, { ...WRITE, show: !k })).ms);
  return median(times);
}

/** @type {import('./parts.js').Step} */
export const local = {
  name: 'local',
  label: 'Local speed',
  title: 'Local speed',
  question: 'Must a write cross the ocean before it is done?',
  text: 'Each region holds its own copies of every key, and each write is sent to all of them at once. You choose which to wait for. '
    + 'The delays on the map apply to the real connections.',
  action: 'Measure',
  open: () => ({
    async run(run) {
      const [{ name, nodes }] = regions();
      const rows = [];
      for (const [w, majority] of [['local', `in ${name}`], ['quorum', 'of all copies'], ['each', 'in each region']]) {
        run.say(`Writing in ${name} with w=${w}…`);
        const value = await timeWrites(run, nodes[0].name, w);
        rows.push({ label: h('span', {}, h('b', {}, `w=${w}`), ` waits for a majority ${majority}`), value, text: duration(value), kind: `c${rows.length}` });
      }
      return [bars(rows), notice('plain', `The bars are medians of five writes in ${name}. With several regions, w=local is the default. `
        + 'Use w=each for a write that must survive the loss of its region.')];
    },
  }),
};

/** The lag of the other regions over time, as one node's region sees it. */
class Lags {
  /**
   * @param {Run} run
   * @param {string} node
   * @param {number} expected  milliseconds that the chart shows at least
   */
  constructor(run, node, expected) {
    this.run = run;
    this.node = node;
    this.expected = expected;
    this.start = performance.now();
    this.series = regions().slice(1).map(({ name }, i) => ({ name, kind: `c${i + 1}`, points: /** @type {[number, number][]} */ ([]) }));
  }

  now() {
    return performance.now() - this.start;
  }

  /**
   * Asks once, after a pause, and returns the lag of a region in seconds.
   * @param {string} region
   */
  async sample(region) {
    await sleep(500, this.run.signal);
    /** @type {import('../cluster.js').Region[]} */
    const all = (await this.run.must(this.node, 'cluster/overview')).json.regions;
    const lagOf = (/** @type {string} */ name) => all.find((r) => r.name === name)?.lag_seconds ?? Infinity;
    for (const { name, points } of this.series) if (lagOf(name) < Infinity) points.push([this.now(), lagOf(name)]);
    return lagOf(region);
  }

  draw() {
    const legend = this.series.map(({ name, kind, points }) => h('span', { class: `node ${kind}` }, name, points.length > 0 && `: ${age(points[points.length - 1][1])}`));
    return h('figure', { class: 'lags', 'aria-live': 'off' },
      h('figcaption', {}, `Lag behind ${regions()[0].name}`, h('small', {}, 'dunlin_region_lag_seconds')),
      lines(this.series, { from: 0, to: Math.max(this.now(), this.expected), step: 2000, unit: 1, format: age, time: (ms) => age(ms / 1000) }),
      h('span', { class: 'legend' }, legend));
  }
}

/**
 * Sends a write, and returns its outcome as a cell.
 * @param {Run} run
 * @param {{id: string, node: string, path: string, body?: string, text: string}} write  a POST, unless it has a body
 */
async function attempt(run, { id, node, path, body, text }) {
  const answer = await run.send(node, path, { method: body ? 'PUT' : 'POST', body, show: true });
  return h('span', { id }, h('code', {}, `${node}: ${text}`), ' ', answer.ok ? badge('good', duration(answer.ms)) : badge('bad', `failed: ${answer.status}`));
}

/**
 * Reads a key from all its replicas.
 * @param {Run} run
 * @param {string} node
 * @param {string} key
 */
async function merged(run, node, key) {
  const { json } = await run.insist(node, `${key}?r=all`, { headers: { Accept: 'application/vnd.dunlin.object+json' } });
  return json.values.map((/** @type {{value: string}} */ v) => v.value.trim()).sort().reverse().join(' and ');
}

/**
 * Writes on both sides of the cut, and returns the rows of the table.
 * @param {Run} run
 * @param {string[]} nodes  one of each side
 * @param {{value: string, counter: string}} keys
 */
async function writeApart(run, nodes, { value, counter }) {
  const both = (/** @type {string} */ id, /** @type {(side: number) => {path: string, body?: string, text: string}} */ write) =>
    Promise.all(nodes.map((node, side) => attempt(run, { id: `${id}-${side}`, node, ...write(side) })));
  const [drinks, amounts] = [['tea', 'coffee'], [5, 3]];
  return [
    ['A value, w=local', ...await both('value', (side) => ({ path: value, body: drinks[side], text: drinks[side] }))],
    ['A counter, w=local', ...await both('counter', (side) => ({ path: `${counter}?add=${amounts[side]}`, text: `+${amounts[side]}` }))],
    ['A value, w=each', ...await both('each', () => ({ path: `${run.key()}?w=each&timeout=2s`, body: 'hello', text: 'hello' }))]];
}

/** @type {import('./parts.js').Step} */
export const twoCities = {
  name: 'cities',
  label: 'A cut',
  title: 'Two cities, one cut',
  question: 'What if a region is cut off?',
  text: 'The laboratory cuts the last region off. Clients there and in the first region write the same keys. '
    + 'A region holds every write that is older than its lag, so watch that grow. Then the cut ends.',
  action: 'Cut, write and heal',
  needs: 'all nodes',
  open() {
    const seconds = select({ id: 'seconds' }, ['5', '40', '60'], '40');
    return {
      controls: field('Seconds of the cut', seconds),
      async run(run) {
        const [here, there] = [regions()[0], regions()[regions().length - 1]];
        const nodes = [here, there].map((r) => r.nodes[0].name);
        const cutFor = 1000 * Number(seconds.value);
        run.say('Making the bucket…');
        await run.bucket('lab-counter', { type: 'counter' });
        const keys = { value: run.key(), counter: run.key('lab-counter') };
        const lags = new Lags(run, nodes[0], cutFor + 10000);
        await lags.sample(there.name);
        const heal = await run.cut(`from=${there.name}`);
        run.say(`Writing in ${here.name} and in ${there.name}…`);
        const rows = await writeApart(run, nodes, keys);
        const written = lags.now();
        const outcomes = (/** @type {import('../dom.js').Child[]} */ after) =>
          h('div', { class: 'outcomes' }, table(['Write', `In ${here.name}`, `In ${there.name}`, 'After the cut'], rows.map((row, i) => [...row, after[i]])));
        do {
          await lags.sample(there.name);
          run.say(`${there.name} is cut off for another ${age(Math.max(cutFor - lags.now(), 0) / 1000)}…`, outcomes([]), lags.draw());
        } while (lags.now() < cutFor);
        run.keepScene();
        await heal();
        const healed = lags.now();
        // The lag proves that the region has the writes once it is shorter than their age.
        for (let asked = healed; 1000 * await lags.sample(there.name) >= asked - written; asked = lags.now()) {
          if (lags.now() > healed + 120 * 1000) throw new Error(`${there.name} has not caught up within two minutes.`);
          run.say(`The cut has ended. Waiting for ${there.name} to catch up…`, outcomes([]), lags.draw());
        }
        const caughtUp = lags.now() - healed;
        return [
          outcomes([
            [h('b', { id: 'value-after' }, await merged(run, nodes[1], keys.value)), h('small', {}, 'Both values stay, as siblings.')],
            [h('b', { id: 'counter-after' }, await merged(run, nodes[1], keys.counter)), h('small', {}, 'The regions add both changes up.')],
            h('small', {}, 'It needs every region. A failed write may still appear.')]),
          lags.draw(),
          notice('plain', `${duration(caughtUp)} after the cut had ended, the lag showed that ${there.name} holds these writes. `
            + 'Nodes compare their copies every 20\u00a0s, so a lag of up to 30\u00a0s is normal.')];
      },
    };
  },
};
