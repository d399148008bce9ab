// A batch in a session. Nodes ignore the session of a batch, so each operation becomes a request of its own.

import { lineOf } from './batch.js';
import { DunlinError, messageOf } from './errors.js';
import { Target } from './keys.js';
import { checkTimeout, queryOf } from './options.js';
import { countdown } from './time.js';

/** @typedef {import('./batch.js').Operation} Operation */
/** @typedef {import('./batch.js').Result} Result */

/**
 * The operations on one key keep their order.
 * @param {import('./caller.js').Caller} caller
 * @param {Operation[]} operations
 * @param {import('./options.js').WriteOptions} options
 */
export async function runSingly(caller, operations, options) {
  // Bad input throws before anything is sent.
  options.signal?.throwIfAborted();
  checkTimeout(options.timeoutMs);
  queryOf(options);
  operations.forEach((operation) => lineOf(operation));
  const targets = operations.map(({ bucket, key }) => new Target(caller, bucket, key));
  targets.forEach((target) => target.refuseDots('a session'));

  const rest = countdown(options);
  /** @type {Map<string, Promise<Result>>} */
  const latest = new Map();
  return Promise.all(targets.map((target, i) => {
    const result = Promise.resolve(latest.get(target.path)).then(() => run(target, operations[i], rest()));
    latest.set(target.path, result);
    return result;
  }));
}

/**
 * @param {Target} target
 * @param {Operation} operation
 * @param {import('./options.js').WriteOptions} options
 * @returns {Promise<Result>} also after an abort, because other operations may have taken effect
 */
async function run(target, operation, { w, since, ttlMs, keepTtl, ...reading }) {
  try {
    if (operation.op === 'get') return { entry: await target.get(reading) };
    const expiry = operation.op === 'delete' ? {} : { ttlMs, keepTtl: operation.keepTtl ?? keepTtl };
    const { written, count } = await target.write(operation, { ...operation, ...reading, ...expiry, w, since });
    return operation.op === 'add' ? { written, count } : { written };
  } catch (error) {
    return { error: error instanceof DunlinError ? error : new DunlinError(messageOf(error), { cause: error }) };
  }
}
