// Makes one traced request, and watches the nodes' stores before and after it.

import { sleep } from '../api.js';
import { spans, timeline } from '../chart.js';
import { disks, heldOf, lab, showHeld, valuesOf, way } from './bench.js';
import { actorOf, filmOf } from './film.js';

/**
 * @typedef {object} Recorded
 * @property {import('../api.js').Answer & {ms: number}} answer
 * @property {string} [found]  what a read has returned, in words
 * @property {import('./bench.js').Held} before
 * @property {import('./bench.js').Held} after
 * @property {{node: string, ms: number}[]} late  copies that nobody has waited for, with the time by which they were seen
 * @property {string[]} missing  nodes that were sent a copy, and were not seen to have it
 */

const PATIENCE = 15 * 1000; // milliseconds for a copy whose way is free

/**
 * The values in the answer to a read.
 * @param {import('../api.js').Answer} answer
 */
function foundIn({ status, json }) {
  if (status === 404) return 'nothing';
  return json?.values?.map((/** @type {{value: string}} */ v) => `“${v.value.slice(0, 64)}”`).sort().join(' + ');
}

/**
 * The steps of a request. A write's own read of the old value is left out, because the lessons are about the write's copies.
 * @param {Recorded['answer']} answer
 */
function stepsOf(answer) {
  /** @type {import('../chart.js').Step[]} */
  const trace = answer.json?.trace ?? [];
  return trace.slice(trace.findIndex((s) => s.kind === 'heard') + 1);
}

/**
 * The nodes that were sent a copy, and have not confirmed it.
 * @param {import('../chart.js').Step[]} trace
 */
const unconfirmed = (trace) => [
  ...spans(trace).filter(({ begin, end }) => begin.kind === 'send' && !/^(fsynced|acked)/.test(end?.detail ?? '')).map((s) => s.begin.node),
  ...trace.filter((s) => s.kind === 'repair').map((s) => s.node)];

/**
 * Writes the value, or reads if there is none, and adds the film of that request to the run.
 * @param {import('./bench.js').Run} run
 * @param {{title: string, node: string, key: string, query: string, value?: string}} what  key: of the bucket lab
 * @returns {Promise<Recorded>}
 */
export async function record(run, { title, node, key, query, value }) {
  const first = await disks([key], run.signal);
  const before = heldOf(first, key);
  const start = performance.now();
  const answer = await run.send(node, `kv/lab/${encodeURIComponent(key)}?${query}&trace=1`, value === undefined
    ? { headers: { Accept: 'application/vnd.dunlin.object+json' }, show: true } : { method: 'PUT', body: value, show: true });
  const trace = stepsOf(answer);
  // A node that had the same value before shows no change.
  let missing = unconfirmed(trace).filter((name) => value === undefined || !first.some((d) => d.name === name && valuesOf(d, key)?.includes(value)));
  const reachable = (/** @type {string} */ name) => name in before && !way(lab, actorOf(trace, node), name)?.cut;
  const late = [];
  let after;
  for (const end = performance.now() + PATIENCE; ; await sleep(10, run.signal)) {
    const held = after = heldOf(await disks([key], run.signal), key);
    const arrived = missing.filter((name) => name in held && held[name] !== before[name]);
    late.push(...arrived.map((name) => ({ node: name, ms: performance.now() - start })));
    missing = missing.filter((name) => !arrived.includes(name));
    if (!missing.some(reachable) || performance.now() > end) break;
  }
  showHeld(after);
  const found = value === undefined ? foundIn(answer) : undefined;
  if (trace.length) {
    const request = value === undefined ? 'read the key' : `write “${value.slice(0, 64)}”`;
    const lacking = { nodes: missing, ms: performance.now() - start };
    run.films.push(filmOf({ title, node, request, status: answer.status, trace, outcome: found, before, after, late, lacking }));
  }
  return { answer, found, before, after, late, missing };
}

/**
 * The time line of a request. It names values in place of their digests, and gives the kind of a failure without its details.
 * @param {Recorded} recorded
 */
export function timelineOf({ answer, before }) {
  const trace = stepsOf(answer);
  const plain = (/** @type {import('../chart.js').Step} */ { node, detail }) =>
    (detail?.startsWith('digest') ? `had ${before[node] ?? 'a copy'}` : detail?.split(':')[0]);
  return trace.length > 0 && timeline(trace.map((step) => (step.kind === 'answer' ? { ...step, detail: plain(step) } : step)));
}
