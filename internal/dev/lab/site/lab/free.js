// The free mode: the reader chooses each request, and always sees what each replica holds.

import { every, reason } from '../api.js';
import { nodeName } from '../chart.js';
import { colour } from '../cluster.js';
import { badge, field, h, notice, refresh, select } from '../dom.js';
import { list } from '../format.js';
import { control, disks, heldOf, lab, NODES, regions, showHeld } from './bench.js';
import { slider } from './parts.js';
import { record, timelineOf } from './record.js';

const DRINKS = ['tea', 'coffee', 'juice', 'milk', 'cocoa', 'water'];

/**
 * The buttons that make a node sick, or well again. The sentence on top says if the laboratory is gone.
 * @param {import('./bench.js').LabNode} node
 */
function ailments({ name, disk_stalled: stalled, clock_offset_seconds: offset }) {
  const button = (/** @type {string} */ id, /** @type {string} */ text, /** @type {string} */ path) =>
    h('button', { id, type: 'button', class: 'quiet', click: () => control(`nodes/${name}/${path}`).catch(() => {}) }, text);
  return h('div', { class: 'ailments' },
    stalled ? button(`disk-${name}`, 'Free the disk', 'unstall') : button(`disk-${name}`, 'Stall the disk', 'stall'),
    offset ? button(`clock-${name}`, 'Set the clock right', 'clock?by=0') : button(`clock-${name}`, 'Clock +40 min', 'clock?by=40m'));
}

/** @param {import('./bench.js').LabNode} node */
function replica(node) {
  const { name, state } = node;
  const holds = state === 'running' ? lab.held[name] : undefined;
  const cuts = lab.links.filter((l) => l.from === name && l.cut).length;
  const sickness = node.disk_stalled ? 'disk stalled' : Boolean(node.clock_offset_seconds) && 'wrong clock';
  const fault = state !== 'running' ? state : cuts === lab.nodes.length - 1 ? 'cut off' : sickness;
  return h('div', { class: `replica ${colour(name)}` }, h('span', {}, nodeName(name), fault && badge('bad', fault)),
    h('b', { id: `holds-${name}`, class: (!holds || holds === 'nothing') && 'absent' }, holds ?? 'no answer'), ailments(node));
}

/**
 * @param {import('./record.js').Recorded} recorded
 * @param {string} done  the sentence for a request that has succeeded
 */
function report(recorded, done) {
  const { answer, missing } = recorded;
  const mayStay = answer.json?.outcome === 'indeterminate' && ' A replica that has stored the value keeps it.';
  return [answer.status < 400 || answer.status === 404 ? notice('good', done) : notice('warn', `The request has failed with ${reason(answer)}.`, mayStay),
    answer.ok && missing.length > 0 && notice('warn', `The copy did not reach ${list(missing)}.`), timelineOf(recorded)];
}

/** @type {import('./parts.js').Step} */
export const free = {
  name: 'free',
  label: 'Free mode',
  title: 'Free mode',
  question: 'What happens if…?',
  text: 'Choose a node, W and R, and disturb the cluster as you like. A write replaces what one replica holds. '
    + 'For a start, cut n3 off, write with W\u00a0=\u00a01 on both sides, and connect it again.',
  action: 'Write',
  needs: 'nothing',
  open(signal) {
    const max = regions().reduce((sum, r) => sum + Math.min(r.nodes.length, NODES.length), 0) || NODES.length;
    const node = select({ id: 'node' }, lab.nodes.map((n) => n.name));
    const key = h('input', { id: 'key', value: 'drink', maxlength: 100, class: 'wide', input: () => look() });
    const value = h('input', { id: 'value', value: DRINKS[0], maxlength: 20, class: 'wide' });
    const [w, r] = [slider('W', 'copies to wait for', 2, { max }), slider('R', 'replicas to ask', 2, { max })];
    const replicas = h('div', { id: 'replicas', class: 'replicas' });
    const chosen = () => key.value || 'drink';
    const look = async () => {
      const name = chosen();
      const all = await disks([name], signal).catch(() => []); // the sentence on top says if the laboratory is gone
      if (name === chosen() && !signal.aborted) showHeld(heldOf(all, name));
    };
    lab.addEventListener('change', () => refresh(replicas, lab.nodes.map(replica)), { signal });
    every(400, look, signal);
    return {
      controls: [h('div', { class: 'row' }, field('Ask the node', node), field('Key, in the bucket lab', key), field('Value', value)), w.element, r.element],
      below: [h('h3', {}, 'What each node holds now'), replicas],
      async run(run) {
        const [through, text] = [node.value, value.value];
        run.say('Writing…');
        const write = await record(run, { title: 'The write', node: through, key: chosen(), query: `w=${w.value()}&replace=true&r=1`, value: text });
        if (DRINKS.includes(value.value)) value.value = DRINKS[(DRINKS.indexOf(value.value) + 1) % DRINKS.length];
        return report(write, `${through} has written “${text}”.`);
      },
      second: {
        action: 'Read',
        async run(run) {
          const through = node.value;
          run.say('Reading…');
          const read = await record(run, { title: 'The read', node: through, key: chosen(), query: `r=${r.value()}` });
          return report(read, `${through} has read ${read.found}.`);
        },
      },
    };
  },
};
