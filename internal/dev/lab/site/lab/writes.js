// The steps about writes: their copies, and their cost.

import { bars, spans, timeline } from '../chart.js';
import { notice } from '../dom.js';
import { count, duration } from '../format.js';
import { median } from './bench.js';
import { slider } from './parts.js';

/** @type {import('./parts.js').Step} */
export const copies = {
  name: 'copies',
  title: 'One write, three copies',
  question: 'When is a write done?',
  text: 'Each key lives on three nodes. The node that you ask sends your write to all three, and answers you when W of them have it on disk. '
    + 'Here n2 is a round trip of 20 ms away, and n3 one of 40 ms.',
  action: 'Write',
  open() {
    const w = slider('W', 'copies to wait for', 2);
    return {
      controls: w.element,
      async run(run) {
        await run.fault('delay?from=n1&to=n2&rtt=20ms');
        await run.fault('delay?from=n1&to=n3&rtt=40ms');
        const { json } = await run.must('n1', `${run.key()}?w=${w.value()}&trace=1`, { method: 'PUT', body: 'hello', show: true });
        const open = spans(json.trace).filter((s) => !s.end).length;
        return [timeline(json.trace), notice('plain', open
          ? `You had your answer while ${count(open, 'replica')} had not confirmed the write yet. Those copies are made all the same.`
          : 'All three copies were on disk before you had your answer. With W = 3, one missing node stops all writes.')];
      },
    };
  },
};

/** @type {import('./parts.js').Step} */
export const distance = {
  name: 'distance',
  title: 'New York, London, Tokyo',
  question: 'What does a copy on another continent cost?',
  text: 'From New York, a round trip takes 70 ms to London and 150 ms to Tokyo. The laboratory adds these delays to the real connections, '
    + 'and writes five times in New York with each W.',
  action: 'Measure',
  open: () => ({
    async run(run) {
      await run.cities();
      const rows = [];
      for (const [i, waitsFor] of ['New York', 'London', 'Tokyo'].entries()) {
        run.say(`Writing with W = ${i + 1}…`);
        const times = [];
        for (let k = 0; k < 5; k++) times.push((await run.must('n1', `${run.key()}?w=${i + 1}`, { method: 'PUT', body: 'hello', show: !k })).ms);
        rows.push({ label: `W = ${i + 1} waits for ${waitsFor}`, value: median(times), text: duration(median(times)), kind: `c${i}` });
      }
      return [bars(rows), notice('plain', 'The slowest copy that you wait for sets the pace. The bars are medians.')];
    },
  }),
};
