// The steps about replicas that heal: a stale copy, and a lost disk.

import { reason, sleep } from '../api.js';
import { nodeName } from '../chart.js';
import { colour } from '../cluster.js';
import { badge, h, notice, table } from '../dom.js';
import { bytes, count, duration } from '../format.js';
import { control, disks, faultsOf, lab, NODES, showHeld, valuesOf, whole } from './bench.js';
import { figure } from './parts.js';
import { record } from './record.js';

/** @typedef {import('./bench.js').Run} Run */
/** @typedef {import('./bench.js').Disk} Disk */

/**
 * A row of the table of copies.
 * @param {string} id
 * @param {string} when
 * @param {import('./bench.js').Held} held
 * @param {string} newest
 */
const copiesRow = (id, when, held, newest) => [when, ...NODES.map((node) =>
  h('span', { id: `${id}-${node}` }, badge(held[node] === `“${newest}”` ? 'good' : 'warn', held[node] ?? 'no answer')))];

/** @type {import('./parts.js').Step} */
export const repair = {
  name: 'repair',
  label: 'Repair',
  title: 'A stale copy heals',
  question: 'Who repairs a stale copy?',
  text: 'All three nodes hold “tea”. The laboratory cuts the link between n1 and n3, so n3 misses your write of “coffee” through n1. '
    + 'Then you read through n2 with R\u00a0=\u00a03, and n2 compares the copies.',
  action: 'Write, then read',
  needs: 'all nodes',
  open: () => ({
    async run(run) {
      const key = run.name();
      run.say('Writing “tea” to all nodes…');
      await run.must('n1', `kv/lab/${key}?w=3`, { method: 'PUT', body: 'tea', show: true });
      await run.cut('from=n1&to=n3');
      run.say('Writing “coffee”, and reading…');
      const write = await record(run, { title: 'The write', node: 'n1', key, query: 'w=2&replace=true&r=1', value: 'coffee' });
      if (!write.answer.ok) throw new Error(`n1 answered ${reason(write.answer)}`);
      const read = await record(run, { title: 'The read', node: 'n2', key, query: 'r=3' });
      if (!read.answer.ok) throw new Error(`n2 answered ${reason(read.answer)}`);
      const repaired = read.answer.json.trace.some((/** @type {import('../chart.js').Step} */ s) => s.kind === 'repair');
      return [
        h('div', { class: 'copies' }, table(['', ...NODES], [copiesRow('first', 'At first', write.before, 'tea'),
          copiesRow('written', 'After the write', write.after, 'coffee'), copiesRow('read', 'After the read', read.after, 'coffee')])),
        notice('good', repaired
          ? `The read returned ${read.found}. The clocks of the copies showed n2 that “tea” is older, so it sent the new value to n3. This is read repair.`
          : `The read returned ${read.found}, and found nothing to repair: anti-entropy had been faster. Run the step again to see a read repair.`),
        notice('plain', 'Keys that nobody reads heal too. Each pair of nodes compares hash trees about every 20\u00a0s, which is called anti-entropy.')];
    },
  }),
};

const KEYS = 60;
const VALUE_SIZE = 128 << 10; // one message would carry all small values at once
const FILL_RTT = 400; // milliseconds; over fast links, the node would fill between two looks
const FILL_TIME = 180 * 1000; // milliseconds that the step waits for the new node

/**
 * @param {Disk} disk
 * @param {string[]} keys
 */
const filled = (disk, keys) => keys.filter((key) => valuesOf(disk, key)).length;

/**
 * Looks into the nodes, and draws a cell for each key.
 * @param {Run} run
 * @param {string[]} keys
 */
async function survey(run, keys) {
  const all = await disks(keys, run.signal);
  showHeld(Object.fromEntries(all.filter((d) => d.answers).map((d) => [d.name, count(filled(d, keys), 'key')])));
  const words = (/** @type {Disk} */ d) => {
    if (d.answers) return `${filled(d, keys)} of ${keys.length}`;
    return lab.nodes.some((n) => n.name === d.name && n.wiped) ? badge('bad', 'wiped') : 'no answer';
  };
  return { all, drawing: h('div', { class: 'replicas', 'aria-live': 'off' }, all.map((d) => h('div', { class: `replica ${colour(d.name)}` },
    h('span', {}, nodeName(d.name), h('span', { id: `keys-${d.name}` }, words(d))),
    h('div', { class: 'cells', 'aria-hidden': 'true' }, keys.map((key) => h('span', { class: valuesOf(d, key) && 'has' })))))) };
}

/**
 * Calls a function for each key, four at a time.
 * @param {string[]} keys
 * @param {(key: string) => Promise<unknown>} f
 */
async function forEachKey(keys, f) {
  const left = [...keys];
  await Promise.all([0, 1, 2, 3].map(async () => {
    for (let key = left.shift(); key; key = left.shift()) await f(key);
  }));
}

/**
 * Waits until the reader presses a button.
 * @param {Run} run
 * @param {{text: string, action: string}} words
 * @param {import('../dom.js').Child[]} found
 */
const pause = (run, { text, action }, ...found) => new Promise((resolve, reject) => {
  run.signal.throwIfAborted();
  run.signal.addEventListener('abort', () => reject(run.signal.reason));
  const button = h('button', { id: 'go', class: 'primary', click: resolve }, action);
  run.say(text, ...found, h('p', {}, button));
  button.focus({ preventScroll: true });
});

/** The faults in words, without the delays. */
const outages = () => faultsOf({ nodes: lab.nodes, links: lab.links.filter((l) => l.cut).map((l) => ({ ...l, delay_ms: 0 })) }).join(', ');

/**
 * Wipes n3 when the reader asks for it. While a fault lasts, it asks the reader again.
 * @param {Run} run
 * @param {string[]} keys
 */
async function wipe(run, keys) {
  let text = 'Each node holds each key.';
  do {
    await pause(run, { text, action: 'Wipe the disk of n3' }, (await survey(run, keys)).drawing);
    await control('');
    text = `n3 keeps its disk while ${outages()}. End your faults, and try again.`;
  } while (!whole(lab));
  await run.stop('n3', 'wipe');
}

/**
 * Starts the empty n3, and draws the nodes until it has all keys.
 * @param {Run} run
 * @param {string[]} keys
 * @param {HTMLElement} reads
 */
async function refill(run, keys, reads) {
  for (const source of ['n1', 'n2']) await run.delay(source, 'n3', FILL_RTT);
  const start = performance.now();
  if (lab.nodes.some((n) => n.name === 'n3' && n.state === 'stopped')) await run.order('nodes/n3/start');
  let ms = 0;
  for (; performance.now() < start + FILL_TIME; await sleep(150, run.signal)) {
    const { all, drawing } = await survey(run, keys);
    const has = filled(all[2], keys);
    let text = has ? 'n3 copies its partitions from n1 and n2…' : 'An empty n3 asks to replace the old one. The others agree once they count that one as dead…';
    if (has === keys.length) {
      ms = ms || performance.now() - start;
      run.keepScene();
      await run.tidy();
      if (all.every((d) => d.settled)) return { drawing, ms };
      text = 'n3 has all keys. The members finish the change…';
    }
    run.say(whole(lab) ? text : `Your faults may hold the replacement up: ${outages()}.`, drawing, reads);
  }
  throw new Error('n3 has not filled within three minutes. The page Changes says what the cluster waits for.');
}

/** @type {import('./parts.js').Step} */
export const lostDisk = {
  name: 'disk',
  label: 'Lost disk',
  title: 'A disk is lost',
  question: 'Why keep three copies at all?',
  text: `You write ${KEYS} keys of ${bytes(VALUE_SIZE)}. Then the laboratory kills n3, and takes its data directory away. You read on, replace the node, `
    + 'and watch it fill. Each square is a key that the laboratory finds in that node’s store.',
  action: `Write ${KEYS} keys`,
  needs: 'all nodes',
  open: () => ({
    async run(run) {
      const keys = Array.from({ length: KEYS }, () => run.name());
      run.say(`Writing ${KEYS} keys…`);
      await forEachKey(keys, (key) => run.must('n1', `kv/lab/${key}?w=3&ttl=1h`, { method: 'PUT', body: key.padEnd(VALUE_SIZE), show: key === keys[0] }));
      await wipe(run, keys);
      const wiped = (await survey(run, keys)).drawing;
      run.say('Reading all keys with R = 2…', wiped);
      let right = 0;
      await forEachKey(keys, async (key) => {
        const { json } = await run.send('n1', `kv/lab/${key}?r=2`, { headers: { Accept: 'application/vnd.dunlin.object+json' }, show: key === keys[0] });
        if (json?.values?.[0]?.value === key.padEnd(VALUE_SIZE)) right++;
      });
      const reads = h('div', { class: 'stats' }, figure('read-on', `${right} of ${KEYS}`, 'keys were read with R = 2 while n3 had no disk'));
      await pause(run, { text: 'A third of all copies is gone.', action: 'Replace n3' }, wiped, reads);
      const { drawing, ms } = await refill(run, keys, reads);
      reads.append(figure('refilled', duration(ms), 'from its start until n3 held all keys, over links that were slowed for you to watch'));
      return [drawing, reads, notice('good', 'Nobody restored a backup. The new n3 started with --replace, and copied its partitions from the other replicas.')];
    },
  }),
};
