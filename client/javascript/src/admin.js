// The properties of buckets.

import { DunlinError, OutcomeUnknown, Unavailable, hasType, problemOf } from './errors.js';
import { countdown, sleep } from './time.js';
import { encode } from './values.js';

const DEADLINE = 30000;
const WORK = 11000; // a node may use its timeout once for the layout, and once for the other properties
const FIRST_PAUSE = 50;
const LONGEST_PAUSE = 1000;

/**
 * @typedef {object} Properties They have the names and values of the HTTP interface. In a change, null restores a default.
 * @property {'strong' | 'eventual' | null} [consistency]
 * @property {'counter' | 'set' | 'document' | null} [type]
 * @property {'siblings' | 'lww' | null} [conflict]
 * @property {string | null} [ttl] such as 30m
 * @property {string | null} [changes] such as 48h
 * @property {string | number | null} [max_size] such as 20GiB
 * @property {number | null} [n]
 * @property {string | number | null} [r]
 * @property {string | number | null} [w]
 * @property {boolean | null} [sloppy]
 * @property {boolean | null} [session]
 */

/**
 * @param {import('./caller.js').Caller} caller
 * @param {string} bucket
 * @param {import('./call.js').CallOptions} options
 */
export async function readProperties(caller, bucket, options) {
  return propertiesOf(await caller.send({ method: 'GET', path: `/buckets/${bucket}`, query: {}, probe: true }, options));
}

/**
 * Repeats the change until a node confirms that it is in effect.
 * @param {import('./caller.js').Caller} caller
 * @param {string} bucket
 * @param {Properties} properties
 * @param {import('./call.js').CallOptions} options
 */
export async function configure(caller, bucket, properties, { signal, timeoutMs = DEADLINE }) {
  const { body, type } = encode({ json: properties });
  const request = {
    method: 'PUT', path: `/buckets/${bucket}`, query: {}, headers: { 'Content-Type': type }, body,
    writes: true, probe: true, work: WORK, unsure: false,
  };
  const rest = countdown({ signal, timeoutMs });
  for (let pause = FIRST_PAUSE; ; pause = Math.min(2 * pause, LONGEST_PAUSE)) {
    let failure;
    try {
      const answer = await caller.send(request, rest());
      if (answer.status !== 202) return propertiesOf(answer);
      const missing = answer.json.missing?.join(', ') ?? 'the members';
      failure = new OutcomeUnknown(new Unavailable(`${missing} did not confirm the properties of ${bucket} in time`), {});
    } catch (error) {
      // The cluster makes one layout change at a time, and needs every member for it.
      if (problemOf(error)?.status !== 409 || !hasType(problemOf(error), 'membership')) throw error;
      failure = error;
    }
    if (rest().timeoutMs <= pause) throw failure;
    request.unsure = failure instanceof OutcomeUnknown;
    await sleep(pause, signal);
  }
}

/**
 * @param {import('./call.js').Answer} answer
 * @returns {Properties}
 */
function propertiesOf({ json, node }) {
  if (!json?.bucket) throw new DunlinError(`${node.url}: the answer is not that of a node of Dunlin`);
  return json;
}
