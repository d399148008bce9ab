// Many operations in one request.

import { OutcomeUnknown, Unavailable, errorOf, hasType, isBusy, isHarmless } from './errors.js';
import { serializable, stringify } from './json.js';
import { check, checkBucket, queryOf } from './options.js';
import { countdown } from './time.js';
import { Entry, base64, bytesOf, encode, newIdempotencyKey } from './values.js';

/**
 * @typedef {{op: 'put', value: import('./values.js').Input}
 *   | {op: 'delete'}
 *   | {op: 'add', n: number | bigint, min?: number, max?: number}
 *   | {op: 'changeSet', add?: string[], remove?: string[]}
 *   | {op: 'patch', patch: object}} Change
 */

/**
 * An operation does what the method of Bucket with its name does.
 * @typedef {(Change | {op: 'get'}) & import('./options.js').Content
 *   & {bucket: string, key: import('./values.js').Key, context?: string, ifAbsent?: boolean, idempotencyKey?: string}
 *   & {keepTtl?: boolean}} Operation
 */

/**
 * @typedef {object} Result
 * @property {import('./errors.js').DunlinError} [error] if the operation has failed
 * @property {Entry | null} [entry] of a get
 * @property {import('./keys.js').Written} [written] of a write
 * @property {number} [count] of an add
 */

/**
 * @param {import('./caller.js').Caller} caller
 * @param {Operation[]} operations
 * @param {import('./options.js').WriteOptions} options
 * @returns {Promise<Result[]>}
 */
export async function runBatch(caller, operations, options) {
  if (operations.length === 0) return [];
  const since = options.since ?? '0';
  const steps = operations.map((operation) => new Step(operation, since, options.since !== undefined));
  const request = {
    method: 'POST', path: '/batch', query: { ...queryOf(options), replace: replaces(operations) || undefined }, since,
    headers: { 'Content-Type': 'application/x-ndjson' }, once: !repeatable(steps),
  };
  const rest = countdown(options);

  /** @param {Step[]} some */
  async function send(some) {
    const body = bytesOf(some.map((step) => step.line).join(''));
    const writes = some.some((step) => step.writes);
    try {
      const answer = await caller.send({ ...request, body, writes, unsure: some.some((step) => step.unsure) }, rest());
      some.forEach((step, i) => step.settle(answer.json?.[i], answer));
      return answer.node;
    } catch (error) {
      if (error instanceof OutcomeUnknown) some.forEach((step) => (step.unsure = step.writes));
      if (error instanceof OutcomeUnknown && steps.length === 1) error.idempotencyKey = steps[0].idempotencyKey;
      throw error;
    }
  }

  const node = await send(steps);
  if (steps.some((step) => step.failedAtNode) && caller.moveOn(node, request)) {
    // Repeat what has failed, and the later gets of the same keys. If that request fails, the first results stand.
    const failed = new Set();
    const again = steps.filter((step) => (step.failedAtNode || (!step.writes && failed.has(step.id))) && failed.add(step.id));
    await send(again).catch(() => {});
  }
  return steps.map((step) => step.finish());
}

/** One operation, and what is known of its result. */
class Step {
  /**
   * @param {Operation} operation
   * @param {string} since
   * @param {boolean} repeats an earlier call may have done the operation
   */
  constructor(operation, since, repeats) {
    this.operation = operation;
    this.id = `${operation.bucket}/${base64(operation.key)}`;
    this.writes = operation.op !== 'get';
    this.since = since;
    this.idempotencyKey = this.writes ? operation.idempotencyKey || newIdempotencyKey() : undefined;
    this.line = lineOf(operation, this.idempotencyKey);
    this.unsure = this.writes && repeats; // an attempt may have had an effect
    this.failedAtNode = false; // another node may do better
    /** @type {Result} */
    this.result = {};
  }

  /**
   * @param {any} doc the line of the answer
   * @param {import('./call.js').Answer} answer
   */
  settle(doc, { node, unsure }) {
    const { op, key } = this.operation;
    const problem = doc ? doc.problem : { status: 502, detail: 'the answer to the batch ends before this operation' };
    if (problem && !hasType(problem, 'absent')) {
      const error = errorOf(problem, node.url);
      this.unsure = this.writes && (this.unsure || unsure || !isHarmless(problem) || hasType(problem, 'retry-forgotten'));
      this.failedAtNode = error instanceof Unavailable && !isBusy(problem);
      this.result = { error };
      return;
    }
    const entry = new Entry(key, doc);
    this.failedAtNode = !this.writes && entry.degraded;
    const { etag, context, fence, degraded } = entry;
    const written = serializable({ etag, context, siblings: doc.sibling_count ?? 0, fence, degraded });
    if (op === 'get') this.result = { entry: entry.siblings.length > 0 ? entry : null };
    else this.result = op === 'add' ? { written, count: Number(doc.value ?? 0) } : { written };
  }

  finish() {
    return this.result.error && this.unsure ? { error: new OutcomeUnknown(this.result.error, this) } : this.result;
  }
}

/**
 * Checks an operation, and returns its line.
 * @param {Operation} operation
 * @param {string} [idempotencyKey]
 */
function lineOf(operation, idempotencyKey) {
  const { bucket, key, context, ifAbsent, keepTtl } = operation;
  checkBucket(bucket);
  return stringify({
    bucket, key: base64(key), key_encoding: 'base64', idempotency_key: idempotencyKey, context: context || undefined,
    if_none_match: ifAbsent ? '*' : undefined, keepttl: keepTtl, ...fieldsOf(operation),
  }) + '\n';
}

const FIELDS = {
  get: [],
  put: ['value', 'context', 'ifAbsent', 'contentType', 'contentEncoding', 'keepTtl', 'idempotencyKey'],
  delete: ['context', 'idempotencyKey'],
  add: ['n', 'min', 'max', 'keepTtl', 'idempotencyKey'],
  changeSet: ['add', 'remove', 'keepTtl', 'idempotencyKey'],
  patch: ['patch', 'keepTtl', 'idempotencyKey'],
};

/** @param {Operation} o */
function fieldsOf(o) {
  if (!Object.hasOwn(FIELDS, o.op)) throw new TypeError(`unknown op ${o.op}; there are ${Object.keys(FIELDS).join(', ')}`);
  check(o, ['op', 'bucket', 'key', ...FIELDS[o.op]]);
  switch (o.op) {
    case 'put': {
      const { body, type } = encode(o.value);
      return { op: 'put', value: base64(body), encoding: 'base64', content_type: o.contentType ?? type, content_encoding: o.contentEncoding };
    }
    case 'add':
      return { op: 'change', add: o.n, min: o.min, max: o.max };
    case 'changeSet':
      return { op: 'change', add: o.add ?? [], remove: o.remove };
    case 'patch':
      return { op: 'change', patch: o.patch };
    default:
      return { op: o.op };
  }
}

/**
 * Whether the puts replace all that they find. A node takes that choice only for a whole batch.
 * @param {Operation[]} operations
 */
function replaces(operations) {
  const puts = operations.filter((o) => o.op === 'put' && !o.ifAbsent);
  const blind = puts.filter((o) => o.context === undefined).length;
  if (blind > 0 && blind < puts.length) throw new TypeError('some puts have a context and others have none; send them in two batches');
  return blind > 0;
}

/**
 * Whether no write follows another operation on its key. Otherwise a second run could do the earlier operation after the write.
 * @param {Step[]} steps
 */
function repeatable(steps) {
  const seen = new Set();
  return steps.every((step) => !(step.writes && seen.has(step.id)) && seen.add(step.id));
}
