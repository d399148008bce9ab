// The steps about reads that miss a write.

import { reason } from '../api.js';
import { h, notice, put } from '../dom.js';
import { number, percent } from '../format.js';
import { median, NODES } from './bench.js';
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
  title: 'Reads that lie',
  question: 'Can I miss my own write?',
  text: 'You write in New York with W = 1, and at once read in Tokyo with R = 1. The write needs 75 ms to get there. '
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

const ROUNDS = 90;
const CLIENTS = 3;

/** @type {import('./parts.js').Step} */
export const quorums = {
  name: 'quorums',
  title: 'W + R > N',
  question: 'Which W and R are enough?',
  text: 'A write reaches W of the N = 3 replicas before it is answered, and a read asks R of them. If W + R > 3, the two groups share a replica. '
    + 'This step writes in each city, reads in each city, and counts the misses.',
  action: 'Measure',
  open() {
    const arithmetic = h('div', { id: 'arithmetic' });
    const explain = () => {
      const sum = `${w.value()} + ${r.value()}`;
      put(arithmetic, w.value() + r.value() > 3
        ? notice('good', `${sum} > 3: each read meets a replica that has the write.`)
        : notice('warn', `${sum} ≤ 3: a read may ask only replicas that lack the write.`));
    };
    const w = slider('W', 'copies to wait for', 1, explain);
    const r = slider('R', 'replicas to ask', 1, explain);
    explain();
    return {
      controls: [w.element, r.element, arithmetic],
      async run(run) {
        const choice = { w: w.value(), r: r.value() };
        await run.cities();
        /** @type {{missed: boolean, gap: number}[]} */
        const rounds = [];
        await Promise.all(NODES.map(async (writer, client) => {
          for (let i = 0; i < ROUNDS / CLIENTS; i++) {
            rounds.push(await writeAndRead(run, { ...choice, writer, reader: NODES[(i + 2) % 3], show: !client && !i }));
            run.say(`${rounds.length} of ${ROUNDS} writes and reads…`);
          }
        }));
        const gap = Math.max(0, Math.round(median(rounds.map((x) => x.gap))));
        const { json } = await run.must('n1', `cluster/staleness?t=${gap}`, { show: true });
        const predicted = json.choices.find((/** @type {typeof choice} */ c) => c.w === choice.w && c.r === choice.r);
        const share = predicted?.always ? 0 : predicted?.stale?.[0];
        const missed = rounds.map((x) => x.missed);
        return h('div', { class: 'stats' },
          figure('measured', percent(misses(missed) / ROUNDS), `measured: ${misses(missed)} of ${ROUNDS} reads missed the write`, marks(missed)),
          figure('predicted', share === undefined ? '–' : percent(share), predicted?.always ? 'guaranteed by arithmetic'
            : `predicted by the cluster from its last ${number(json.writes)} timed writes, which include those of earlier steps`));
      },
    };
  },
};
