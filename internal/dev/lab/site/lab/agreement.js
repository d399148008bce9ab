// The step about strong buckets.

import { spans } from '../chart.js';
import { h, notice, table } from '../dom.js';
import { filmOf } from './film.js';
import { timelines } from './parts.js';

/**
 * The phases of a write, each of which is one round trip between replicas.
 * @param {import('../chart.js').Step[]} trace
 */
const phases = (trace) => [...new Set(spans(trace).map((s) => s.begin.kind))].filter((kind) => kind === 'prepare' || kind === 'accept');

/** @type {import('./parts.js').Step} */
export const agreement = {
  name: 'agreement',
  label: 'Agreement',
  title: 'Agreement',
  question: 'How do replicas agree without a leader?',
  text: 'In a strong bucket, a write first collects promises from a majority (prepare), and then their votes for the value (accept). '
    + 'A node that has written the key last may skip the prepare. This step writes one key twice, across the three cities.',
  action: 'Write twice',
  needs: 'all nodes',
  open: () => ({
    async run(run) {
      run.say('Making the bucket…');
      await run.bucket('lab-strong', { consistency: 'strong' });
      const key = run.key('lab-strong');
      const { json: owners } = await run.must('n1', key.replace('kv/', 'cluster/ring/'));
      await run.cities();
      const { node } = owners.preference[0];
      const write = async (/** @type {string} */ title, /** @type {string} */ body) => {
        const { status, json: { trace } } = await run.must(node, `${key}?trace=1`, { method: 'PUT', body, show: true });
        run.films.push(filmOf({ title, node, request: `write “${body}”`, status, trace }));
        return trace;
      };
      const [first, second] = [await write('First write', 'tea'), await write('Next write', 'coffee')];
      const trips = (/** @type {string} */ id, /** @type {typeof first} */ trace) =>
        h('span', {}, h('b', { id }, phases(trace).length), `: ${phases(trace).join(', ')}`);
      return [
        timelines([['The first write', first], ['The next write, on the same scale', second]]),
        table(['Round trips', 'Dunlin, measured', 'Viewstamped Replication, by its protocol'], [
          ['to take charge, and write', trips('first-trips', first), 'a view change (StartViewChange, DoViewChange, StartView), then Prepare and PrepareOK'],
          ['for each further write', trips('next-trips', second), h('span', {}, h('b', {}, '1'), ': Prepare and PrepareOK')]]),
        notice('plain', 'A view change chooses one primary for all keys, after a timeout. A prepare takes charge of one key, and any replica may send it.')];
    },
  }),
};
