// The steps about reads that miss a write.

import { reason } from '../api.js';
import { h, notice, put, svg } from '../dom.js';
import { count, percent } from '../format.js';
import { lab, NODES, way } from './bench.js';
import { figure, marks, slider } from './parts.js';

/**
 * Writes a new key through one node, and reads it through another as soon as the write is answered.
 * @param {import('./bench.js').Run} run
 * @param {{writer: string, reader: string, w: number, r: number, session?: boolean, show: boolean}} how
 * @returns {Promise<{missed: boolean, gap: number}>} gap: the milliseconds between the two requests, as the nodes see it
 */
async function writeAndRead(run, { writer, reader, w, r, session, show }) {
  const key = run.key();
  const headers = (/** @type {string | null} */ text) => (session && text ? { 'Dunlin-Session': text } : undefined);
  const written = await run.must(writer, `${key}?w=${w}`, { method: 'PUT', body: 'hello', headers: headers('new'), show });
  const start = performance.now();
  const read = await run.send(reader, `${key}?r=${r}`, { headers: headers(written.headers.get('Dunlin-Session')), show });
  if (!read.ok && read.status !== 404) throw new Error(`${reader} answered ${reason(read)}`);
  return { missed: !read.ok, gap: performance.now() - start - read.ms };
}

/** @param {boolean[]} missed */
const misses = (missed) => missed.filter(Boolean).length;

/** @type {import('./parts.js').Step} */
export const stale = {
  name: 'stale',
  label: 'Stale reads',
  title: 'Reads that lie',
  question: 'Can I miss my own write?',
  text: 'You write in New York with W = 1, and at once read in Tokyo with R = 1. The write needs 75\u00a0ms to get there. '
    + 'Then you do the same in a session, in which each request carries a note of what you have written.',
  action: 'Write and read',
  open: () => ({
    async run(run) {
      await run.cities();
      const stats = [];
      for (const session of [false, true]) {
        run.say(session ? 'The same in a session…' : 'Writing in New York, reading in Tokyo…');
        const missed = [];
        for (let i = 0; i < 20; i++) missed.push((await writeAndRead(run, { writer: 'n1', reader: 'n3', w: 1, r: 1, session, show: !i })).missed);
        stats.push(figure(session ? 'with-session' : 'without-session', `${misses(missed)} of 20`,
          `reads missed the write, ${session ? 'in' : 'without'} a session`, marks(missed)));
      }
      return [h('div', { class: 'stats' }, stats),
        notice('plain', 'In a session, Tokyo sees that it lacks your write, and asks the other replicas before it answers.')];
    },
  }),
};

const ROUNDS = 45;

/**
 * Predicts from the delays of the links whether a read misses a write. The write is answered after its W-th round trip. The read
 * begins `gap` milliseconds later, and asks its R nearest replicas.
 * @param {{writer: string, reader: string, w: number, r: number, gap: number}} round
 */
function predictMiss({ writer, reader, w, r, gap }) {
  const delay = (/** @type {string} */ from, /** @type {string} */ to) => way(lab, from, to)?.delay_ms ?? 0;
  const nearest = (/** @type {string} */ from) => [...NODES].sort((a, b) => delay(from, a) - delay(from, b));
  const begins = 2 * delay(writer, nearest(writer)[w - 1]) + Math.max(gap, 0);
  return nearest(reader).slice(0, r).every((replica) => begins + delay(reader, replica) < delay(writer, replica));
}

/**
 * Draws the worst case: the write has reached the first W replicas, and the read asks the last R.
 * @param {number} w
 * @param {number} r
 */
function drawSets(w, r) {
  const n = NODES.length;
  const shared = Math.max(w + r - n, 0);
  const x = (/** @type {number} */ i) => 70 + 130 * i;
  const around = (/** @type {string} */ kind, /** @type {number} */ first, /** @type {number} */ size, /** @type {number} */ pad) =>
    svg('rect', { class: kind, x: x(first) - pad - 10, y: 76 - pad, width: 130 * (size - 1) + 2 * pad + 20, height: 2 * pad, rx: pad });
  const label = shared ? `The two groups share ${count(shared, 'replica')}` : 'The two groups can miss each other';
  return svg('svg', { class: 'sets', viewBox: '0 0 400 152', role: 'img', 'aria-label': label },
    around('written', 0, w, 48), around('asked', n - r, r, 41), shared > 0 && around('shared', n - r, shared, 34),
    svg('text', { x: 14, y: 17, class: 'written' }, `W = ${w} ${w > 1 ? 'have' : 'has'} the write`),
    svg('text', { x: 386, y: 146, class: 'asked' }, `R = ${r} ${r > 1 ? 'are' : 'is'} asked`),
    NODES.map((name, i) => svg('g', { class: `c${i}` },
      svg('circle', { cx: x(i), cy: 68, r: 18 }), svg('text', { x: x(i), y: 73, class: 'name' }, name),
      svg('text', { x: x(i), y: 101, class: i < w && i >= n - r ? 'both' : undefined }, i >= w ? 'old' : i >= n - r ? 'in both' : 'new'))));
}

/** @type {import('./parts.js').Step} */
export const quorums = {
  name: 'quorums',
  label: 'W + R > N',
  title: 'W + R > N',
  question: 'Which W and R are enough?',
  text: 'A write reaches W of the N = 3 replicas before it is answered, and a read asks R of them. If W\u00a0+\u00a0R\u00a0>\u00a03, the two groups share a replica. '
    + 'This step writes in each city, reads in each city, and counts the misses.',
  action: 'Measure',
  open() {
    const arithmetic = h('div', { id: 'arithmetic', class: 'stack' });
    const explain = () => {
      const sum = `${w.value()} + ${r.value()}`;
      put(arithmetic, drawSets(w.value(), r.value()), w.value() + r.value() > 3
        ? notice('good', `${sum} > 3: each read meets a replica that has the write.`)
        : notice('warn', `${sum} ≤ 3: a read may ask only replicas that lack the write.`));
    };
    const w = slider('W', 'copies to wait for', 1, { changed: explain });
    const r = slider('R', 'replicas to ask', 1, { changed: explain });
    explain();
    return {
      controls: [w.element, r.element],
      below: arithmetic,
      async run(run) {
        const choice = { w: w.value(), r: r.value() };
        await run.cities();
        const [missed, predicted] = /** @type {boolean[][]} */ ([[], []]);
        await Promise.all(NODES.map(async (writer, client) => {
          for (let i = 0; i < ROUNDS / NODES.length; i++) {
            const round = { ...choice, writer, reader: NODES[(i + 2) % NODES.length] };
            const result = await writeAndRead(run, { ...round, show: !client && !i });
            missed.push(result.missed);
            predicted.push(predictMiss({ ...round, gap: result.gap }));
            run.say(`${missed.length} of ${ROUNDS} writes and reads…`);
          }
        }));
        return h('div', { class: 'stats' },
          figure('measured', percent(misses(missed) / ROUNDS), `measured: ${misses(missed)} of ${ROUNDS} reads missed the write`, marks(missed)),
          figure('predicted', percent(misses(predicted) / ROUNDS), 'predicted for the same reads, from the delays', marks(predicted)));
      },
    };
  },
};
