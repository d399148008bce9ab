// The attempts of one call: their limits, whether to repeat, and the final error.

import { Attempt, LATE, LEFT } from './attempt.js';
import { DunlinError, OutcomeUnknown, PreconditionFailed, Unavailable, isBusy } from './errors.js';
import { DOUBTED, GOOD, SILENT } from './pool.js';
import { now, sleep } from './time.js';

const MOST_ATTEMPTS = 5;
const FIRST_GAP = 50; // between two attempts
const LONGEST_GAP = 2000;
const DOWN_FOR = 1000; // a node whose connection has failed gets no retry for this long

const WORK = 6000; // a node's default timeout, and a second
const PAUSE = 5000; // within an answer
const LONGEST_WORK = 65000;
const UPLOAD_PER_SECOND = 64 * 1024; // bytes
export const DEFAULT_DEADLINE = 30000;

export const TIME_UP = 'the time is over';

/**
 * @typedef {object} CallOptions
 * @property {AbortSignal} [signal] ends the call with the signal's reason, or with OutcomeUnknown if a write may have been sent
 * @property {number} [timeoutMs] for the whole call. Without it, an answer must begin within 30 s after the call has left the queue
 */

/**
 * What stays the same over the attempts of a call.
 * @typedef {object} Request
 * @property {string} method
 * @property {string} path
 * @property {Record<string, unknown>} query undefined values are left out
 * @property {Record<string, string>} [headers]
 * @property {Uint8Array} [body]
 * @property {boolean} [writes]
 * @property {boolean} [once] it must not be repeated after it may have had an effect
 * @property {boolean} [unsure] an earlier call of the same write may have had an effect
 * @property {string} [since] the parameter for attempts after one with an unknown outcome
 * @property {number} [wait] how long the node may wait for a change
 * @property {number} [work] how long the node may be silent otherwise, if that is more than usual
 * @property {number} [patience] bounds each attempt more tightly, and lifts the budget
 * @property {boolean} [urgent] it keeps or releases a lock, so it does not wait behind other calls
 * @property {AbortSignal} [withdraw] ends the call only while it is in the queue
 * @property {boolean} [probe] it is not about keys, so a cut-off node would answer it
 * @property {import('./session.js').Session} [session] in place of the client's
 */

/** @typedef {import('./attempt.js').Answer & {unsure: boolean}} Answer unsure: an earlier attempt may have had an effect */

export class Call {
  /**
   * @param {import('./caller.js').Caller} caller
   * @param {Request} request
   * @param {import('./time.js').Scope} signal
   * @param {number} [timeoutMs] the signal enforces it
   */
  constructor(caller, request, signal, timeoutMs) {
    this.caller = caller;
    this.request = request;
    this.signal = signal;
    this.began = now();
    this.upload = Math.floor((request.body?.length ?? 0) / UPLOAD_PER_SECOND) * 1000;
    /** For the first byte of an answer. */
    this.deadline = this.began + (timeoutMs ?? (request.once ? Infinity : DEFAULT_DEADLINE + (request.wait ?? 0) + this.upload));
    this.ownDeadline = timeoutMs !== undefined;
    this.reconnected = false; // after a stale connection
    this.attempts = 0;
    this.misses = 0; // attempts that have missed a limit
    this.left = false; // an attempt has left its node. A second such failure suggests a slow cluster
    this.unsure = Boolean(request.unsure); // an attempt may have had an effect
    /** @type {Map<import('./pool.js').Node, DunlinError>} the latest failure at each node; the last one is the latest of all */
    this.failures = new Map();
  }

  async run() {
    const { caller, request, signal } = this;
    for (let node = await this.nextNode(); node;) {
      if (this.attempts === 0) this.leaveTime();
      const attempt = new Attempt(caller, node, request, this.plan(), signal);
      const result = await attempt.run();
      this.attempts++;
      if (!(result instanceof Unavailable)) caller.answered = now();
      if (!(result instanceof DunlinError)) {
        node.served();
        caller.reward();
        return Object.assign(result, { unsure: this.unsure });
      }
      // In a strong bucket, the 412 of a retry holds for all attempts.
      this.unsure = !(attempt.strong && result instanceof PreconditionFailed) && (this.unsure || !attempt.harmless);
      if (!(result instanceof Unavailable)) throw doubt(request, this.unsure, result);
      this.failures.delete(node);
      this.failures.set(node, result);
      if (attempt.stale && !this.reconnected && !request.once && this.attempts < MOST_ATTEMPTS) {
        this.reconnected = true;
        this.leaveTime();
        continue;
      }
      if (this.attempts === 1 && !attempt.abandoned) this.leaveTime(); // a node closes the connections of a paused process
      if (signal.aborted || now() >= this.deadline) {
        // Otherwise calls with short deadlines would never find out that the node is silent.
        if (caller.pool.nodes.length > 1 && (signal.reason === TIME_UP || signal.reason?.name === 'TimeoutError')) caller.pool.probe(node);
        break;
      }
      const addsLoad = this.blame(attempt, result);
      if (this.attempts === MOST_ATTEMPTS || (request.once && !attempt.harmless)) break;
      await sleep(Math.min(FIRST_GAP * 1.5 ** (this.attempts - 1), LONGEST_GAP) * (0.5 + Math.random()), signal);
      if (addsLoad && !request.patience && !caller.pool.hasSpare(node) && !caller.spend()) break;
      node = await this.nextNode(node);
    }
    throw doubt(request, this.unsure, signal.aborted && signal.reason !== TIME_UP ? signal.reason : this.unavailable());
  }

  /** Moves the default deadline so that it allows an attempt. The process may have been paused since the call began. */
  leaveTime() {
    if (!this.ownDeadline) this.deadline = Math.max(this.deadline, now() + WORK);
  }

  /**
   * The node for the next attempt, or undefined if the call is over. A retry waits until that node wants requests again.
   * @param {import('./pool.js').Node} [previous]
   */
  async nextNode(previous) {
    if (this.signal.aborted) return undefined;
    const { pool } = this.caller;
    const order = pool.order(previous);
    if (previous) {
      const rest = Math.max(order[0].notBefore - now(), 0);
      if (now() + rest >= this.deadline) return undefined;
      if (rest > 0) await sleep(rest * (1 + Math.random() / 4), this.signal); // calls that were refused together do not return together
    }
    const node = await pool.choose(order, this.request, this.signal);
    return this.signal.aborted ? undefined : node;
  }

  /**
   * The limits double with each miss, so that a slow node gets its chance.
   * @returns {import('./attempt.js').Plan}
   */
  plan() {
    const { request } = this;
    const doubled = (/** @type {number} */ ms) => Math.min(ms * 2 ** this.misses, LONGEST_WORK);
    const work = request.once ? LONGEST_WORK : doubled(request.work ?? WORK);
    const wait = request.wait ? Math.max(request.wait - Math.floor((now() - this.began) / 1000) * 1000, 1000) : 0; // a retry waits for the rest
    return {
      first: Math.min(wait + work + this.upload, Math.ceil(this.deadline - now()) + 1),
      pause: request.path === '/batch' ? work : doubled(PAUSE), // each line of a batch may take the whole timeout
      whole: request.patience ? doubled(request.patience) : Infinity,
      wait,
      hasty: !request.once && !this.left,
      since: this.unsure ? request.since : undefined,
    };
  }

  /**
   * Records a failure that may pass (rule 5). Reports whether the node may be at work, so that a retry adds to the cluster's load.
   * @param {Attempt} attempt
   * @param {Unavailable} failure
   */
  blame({ node, abandoned, passedProbe, retryAfter }, { problem }) {
    if (problem) {
      node.fail(isBusy(problem) ? GOOD : DOUBTED, retryAfter);
      return true;
    }
    const hurried = this.request.patience && abandoned === LATE; // the node may only be busy, and a lock has little time
    node.fail(SILENT, hurried ? 0 : DOWN_FOR);
    if (abandoned === LEFT) this.left = true;
    if (abandoned === LATE) this.misses++;
    if (abandoned === LATE && passedProbe) node.stall();
    return abandoned !== undefined;
  }

  /** The error of a call that no node has served. It says what went wrong at each node. */
  unavailable() {
    const failures = [...this.failures.values()].reverse();
    const untried = this.caller.pool.nodes.filter((node) => !this.failures.has(node) && node.rank() !== GOOD);
    const reasons = [...failures.map((failure) => failure.message), ...untried.map((node) => `${node.url}: it has passed no probe`)];
    if (this.signal.aborted) reasons.unshift(TIME_UP);
    return new Unavailable(reasons.join('; '), { problem: failures[0]?.problem });
  }
}

/**
 * Turns the error of a write into OutcomeUnknown if any attempt may have had an effect (rule 6).
 * @param {Request} request
 * @param {boolean | undefined} unsure
 * @param {unknown} error
 */
export function doubt({ writes, headers, since }, unsure, error) {
  return writes && unsure ? new OutcomeUnknown(error, { idempotencyKey: headers?.['Idempotency-Key'], since }) : error;
}
