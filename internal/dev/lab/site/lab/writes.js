// The steps about writes: their copies, and their cost.

import { reason } from '../api.js';
import { bars, spans } from '../chart.js';
import { h, notice } from '../dom.js';
import { duration, list } from '../format.js';
import { faultsOf, median } from './bench.js';
import { slider } from './parts.js';
import { record, timelineOf } from './record.js';

/**
 * What became of the copies of a write that has succeeded.
 * @param {import('./record.js').Recorded} write
 */
function aftermath({ answer, late, missing }) {
  if (!missing.length && spans(answer.json.trace).every((s) => s.end)) {
    return notice('plain', 'All three copies were on disk before you had your answer. With W = 3, one missing node stops all writes: kill one, and write again.');
  }
  return [
    ...late.map(({ node, ms }) => notice('good', h('span', { class: 'arrival', 'data-ms': ms },
      `Nobody waited for ${node}. Its copy arrived all the same: the laboratory saw it there ${duration(ms)} after you had sent the write.`))),
    missing.length > 0 && notice('warn', `The write has succeeded, but it has not reached ${list(missing)}. A read or anti-entropy will bring it there.`)];
}

/** @type {import('./parts.js').Step} */
export const copies = {
  name: 'copies',
  label: 'Copies',
  title: 'One write, three copies',
  question: 'When is a write done?',
  text: 'Each key lives on three nodes. The node that you ask sends your write to all three, and answers you when W of them have it on disk. '
    + 'Here n2 is a round trip of 80 ms away, and n3 one of 400 ms.',
  action: 'Write',
  open() {
    const w = slider('W', 'copies to wait for', 2);
    return {
      controls: w.element,
      async run(run) {
        await run.delay('n1', 'n2', 80);
        await run.delay('n1', 'n3', 400);
        run.say('Writing…');
        const write = await record(run, { title: 'The write', node: 'n1', key: run.name(), query: `w=${w.value()}`, value: 'hello' });
        const { answer } = write;
        return [!answer.ok && notice('warn', `The write has failed with ${reason(answer)}.`),
          timelineOf(write), ...(answer.ok ? [aftermath(write)].flat() : [])];
      },
    };
  },
};

/** @type {import('./parts.js').Step} */
export const distance = {
  name: 'distance',
  label: 'Distance',
  title: 'New York, London, Tokyo',
  question: 'What does a copy on another continent cost?',
  text: 'From New York, a round trip takes 70 ms to London and 150 ms to Tokyo. The laboratory adds these delays to the real connections, '
    + 'and writes five times in New York with each W.',
  action: 'Measure',
  open: () => ({
    async run(run) {
      await run.cities();
      const [rows, refusals] = /** @type {[Parameters<typeof bars>[0], HTMLElement[]]} */ ([[], []]);
      for (const [i, city] of ['New York', 'London', 'Tokyo'].entries()) {
        run.say(`Writing with W = ${i + 1}…`);
        /** @type {number[]} */
        const times = [];
        while (times.length < 5) {
          const answer = await run.send('n1', `${run.key()}?w=${i + 1}`, { method: 'PUT', body: 'hello', show: !times.length });
          if (!answer.ok) {
            refusals.push(notice('warn', `W = ${i + 1} has failed with ${reason(answer)}`));
            break;
          }
          times.push(answer.ms);
        }
        const label = faultsOf(run.before).length ? `W = ${i + 1}` : `W = ${i + 1} waits for ${city}`;
        if (times.length === 5) rows.push({ label, value: median(times), text: duration(median(times)), kind: `c${i}` });
      }
      return [bars(rows), refusals, rows.length > 0 && notice('plain', 'The slowest copy that you wait for sets the pace. The bars are medians.')];
    },
  }),
};
