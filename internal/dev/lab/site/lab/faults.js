// The steps about a split network and a dead node.

import { reason, sleep } from '../api.js';
import { bars, nodeName } from '../chart.js';
import { badge, h, notice, table } from '../dom.js';
import { count, duration } from '../format.js';
import { NODES } from './bench.js';
import { figure } from './parts.js';

/**
 * A UUID of version 7, as the clients send: one of version 4 with the time in place of its first digits.
 * @returns {string}
 */
function newIdempotencyKey() {
  const time = Date.now().toString(16).padStart(12, '0');
  return `${time.slice(0, 8)}-${time.slice(8)}-7${crypto.randomUUID().slice(15)}`;
}

/** The kinds of bucket, with what each side of the split sends. */
const KINDS = [
  { kind: 'siblings', bucket: 'lab', sent: ['tea', 'coffee'], lesson: 'Both values stay. The application chooses.' },
  { kind: 'lww', bucket: 'lab-lww', properties: { conflict: 'lww' }, sent: ['tea', 'coffee'], lesson: 'The later write wins. The other one is lost.' },
  { kind: 'counter', bucket: 'lab-counter', properties: { type: 'counter' }, sent: ['+5', '+3'], lesson: 'The nodes add both changes up.' },
  { kind: 'strong', bucket: 'lab-strong', properties: { consistency: 'strong' }, sent: ['tea', 'coffee'], lesson: 'Only the majority may write. With If-None-Match, a failed write cannot win later.' },
];

/**
 * @param {import('./bench.js').Run} run
 * @param {{node: string, kind: string, key: string, text: string}} write
 */
async function writeApart(run, { node, kind, key, text }) {
  const put = { method: 'PUT', body: text, show: true };
  let answer;
  if (kind === 'counter') answer = await run.send(node, `${key}?add=${Number(text)}&w=1&r=1`, { method: 'POST', show: true });
  else if (kind !== 'strong') answer = await run.send(node, `${key}?w=1`, put);
  else {
    // n3 may forward its write into the cut link, which delivers it after the split. The condition keeps it from taking effect then.
    const options = { ...put, headers: { 'Idempotency-Key': newIdempotencyKey(), 'If-None-Match': '*' } };
    // If n3 conducts this key's writes, a first attempt of the majority gets no answer from it.
    answer = await run.send(node, key, options);
    if (!answer.ok && node !== 'n3') answer = await run.insist(node, `${key}?since=0`, options);
  }
  const outcome = answer.ok ? badge('good', 'accepted') : badge('bad', `refused: ${answer.status}`);
  return h('span', { id: `${kind}-${node}`, title: !answer.ok && reason(answer) }, h('code', {}, `${node}: ${text}`), ' ', outcome);
}

/** @type {import('./parts.js').Step} */
export const split = {
  name: 'split',
  label: 'Split',
  title: 'The network splits',
  question: 'What if both sides write?',
  text: 'The laboratory cuts n3 off from n1 and n2. Clients on both sides write the same four keys, one in each kind of bucket. Then the cut ends.',
  action: 'Split, write and heal',
  needs: 'all nodes',
  open: () => ({
    async run(run) {
      run.say('Making the buckets…');
      for (const { bucket, properties } of KINDS) if (properties) await run.bucket(bucket, properties);
      const keys = KINDS.map(({ bucket }) => run.key(bucket));
      const heal = await run.cut('from=n3');
      run.say('Writing on both sides…');
      const apart = await Promise.all(KINDS.map(async ({ kind, sent }, i) => [
        await writeApart(run, { node: 'n1', kind, key: keys[i], text: sent[0] }),
        await writeApart(run, { node: 'n3', kind, key: keys[i], text: sent[1] })]));
      run.keepScene();
      await heal();
      run.say('The cut has ended. Waiting for the nodes to meet…');
      await run.connected();
      const rows = await Promise.all(KINDS.map(async ({ kind, lesson }, i) => {
        const { json } = await run.insist('n3', kind === 'strong' ? keys[i] : `${keys[i]}?r=all&sloppy=false`, { headers: { Accept: 'application/vnd.dunlin.object+json' } });
        const values = json.values.map((/** @type {{value: string}} */ v) => v.value.trim()).sort().reverse();
        return [badge('plain', kind), ...apart[i], [h('b', { id: `${kind}-after` }, values.join(' and ')), h('small', {}, lesson)]];
      }));
      return h('div', { class: 'outcomes' }, table(['Bucket', 'With n1 and n2', 'With n3 alone', 'After the split'], rows));
    },
  }),
};

const BEFORE = 2000; // milliseconds of load before the kill
const AFTER = 4000;
const ELECTION = { heartbeat: 100, timeout: 1000 }; // etcd's defaults

/** @typedef {{node: string, at: number, ok: boolean}} Attempt  at: milliseconds since the start, when the answer came */

/**
 * Writes until the time is over. After a failure, the client tries the next node with the same Idempotency-Key.
 * @param {import('./bench.js').Run} run
 * @param {number} home  the index of the node that the client asks first
 * @param {{start: number, end: number, attempts: Attempt[]}} log
 */
async function client(run, home, log) {
  const { start, attempts } = log;
  for (let i = home, key = run.key(), id = newIdempotencyKey(); performance.now() < log.end;) {
    const { ok } = await run.send(NODES[i], `${key}?w=2`, { method: 'PUT', body: 'hello', headers: { 'Idempotency-Key': id } });
    attempts.push({ node: NODES[i], at: performance.now() - start, ok });
    if (ok) {
      key = run.key();
      await sleep(80, run.signal);
      id = newIdempotencyKey();
    } else i = (i + 1) % NODES.length;
  }
}

/**
 * @param {Attempt[]} attempts
 * @param {number} killedAt
 */
function strips(attempts, killedAt) {
  const end = Math.max(...attempts.map((a) => a.at));
  return h('div', { class: 'strips', role: 'img', 'aria-label': 'The answers of each node over time' },
    NODES.map((node, i) => [nodeName(node), h('div', { class: `strip c${i}`, '--kill': killedAt / end },
      attempts.filter((a) => a.node === node).map((a) => h('span', { class: a.ok ? '' : 'failed', '--at': a.at / end, 'data-ms': a.at })))]),
    h('span', {}), h('small', { class: 'ends' }, h('span', {}, 'A line is a write, ✕ a failed attempt.'), h('span', {}, duration(end))));
}

/** @type {import('./parts.js').Step} */
export const crash = {
  name: 'crash',
  label: 'Crash',
  title: 'A node dies',
  question: 'How long do writes stop?',
  text: 'Four clients write with W = 2. Two of them use n1, so it is the busiest node. After two seconds the laboratory ends it with kill -9. '
    + 'A client whose request fails tries the next node.',
  action: 'Kill the busiest node',
  needs: 'all nodes',
  open: () => ({
    async run(run) {
      run.say('Writing…');
      const log = { start: performance.now(), end: Infinity, attempts: /** @type {Attempt[]} */ ([]) };
      const kill = async () => {
        await sleep(BEFORE, run.signal);
        const at = performance.now() - log.start;
        await run.stop('n1', 'kill');
        log.end = performance.now() + AFTER;
        run.say('n1 is dead. The clients go on…');
        return at;
      };
      const [killedAt] = await Promise.all([kill(), ...[0, 0, 1, 2].map((home) => client(run, home, log))]);
      const good = log.attempts.filter((a) => a.ok).map((a) => a.at);
      const pause = Math.max(...good.map((at, i) => (at > killedAt ? at - (good[i - 1] ?? 0) : 0)));
      const failed = log.attempts.length - good.length;
      const { heartbeat, timeout } = ELECTION;
      return [strips(log.attempts, killedAt),
        h('div', { class: 'stats' },
          figure('failed', String(failed), `failed ${failed === 1 ? 'attempt' : 'attempts'}, beside ${count(good.length, 'successful write')}`),
          figure('pause', duration(pause), 'longest time without a successful write after the kill; each client rests 80 ms between writes')),
        bars([
          { label: 'No leader, measured', value: pause, text: duration(pause) },
          { label: 'One leader, calculated', value: 1.5 * timeout, text: `${timeout / 1000} to ${2 * timeout / 1000} s`, kind: 'plain' }]),
        notice('plain', `The second bar is a calculation. A leader sends a heartbeat every ${heartbeat} ms. Its followers wait one to two election `
          + `timeouts of ${duration(timeout)} before they vote, and nobody writes until then.`)];
    },
  }),
};
