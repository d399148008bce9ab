// What all calls of one client share: the queue, the nodes' health and the budget of retries.

import { Call, DEFAULT_DEADLINE, TIME_UP, doubt } from './call.js';
import { Unavailable } from './errors.js';
import { checkTimeout } from './options.js';
import { DOUBTED, Pool } from './pool.js';
import { Queue } from './queue.js';
import { Scope, afterAwake, countdown, now, onAbort } from './time.js';

const BUDGET = 100; // tokens; a retry costs one (rule 8)
const MOST_URGENT = 100; // requests of held locks at once, and of new locks
const LEAST_WATCH = 1000; // a process that was paused gets this long for its next answer
const NO_ANSWERS = `no node has served a call for ${DEFAULT_DEADLINE / 1000} s`;

/** @typedef {import('./call.js').Request} Request */

export class Caller {
  /**
   * @param {string[]} urls
   * @param {import('./transport.js').Transport} transport
   * @param {{maxCalls: number, session?: import('./session.js').Session}} options
   */
  constructor(urls, transport, { maxCalls, session }) {
    this.open = new Scope();
    this.pool = new Pool(urls, transport, this.open);
    this.calls = new Queue(maxCalls);
    this.urgentCalls = new Queue(MOST_URGENT);
    this.newLocks = new Queue(MOST_URGENT); // they neither wait behind other calls nor delay renewals
    this.answered = -Infinity; // when a call last got a final answer
    /** @type {Map<string, import('./waiters.js').Waiters>} by the path of their lock */
    this.waiters = new Map();
    this.session = session;
    /** @type {Map<string, string>} a recent version of the strong keys that were used lately, by path */
    this.versions = new Map();
    this.spent = 0; // of the budget
    this.refilled = now();
  }

  /** A logger may serialise a client or a bucket, and this state has circles. */
  toJSON() {
    return {};
  }

  /**
   * Sends a request until a node answers it for good, or the attempts, the budget or the time are used up.
   * @param {Request} request
   * @param {import('./call.js').CallOptions} options
   * @returns {Promise<import('./call.js').Answer>}
   */
  async send(request, { signal, timeoutMs }) {
    checkTimeout(timeoutMs);
    const scope = new Scope(signal, this.open).limit(timeoutMs ?? Infinity, TIME_UP);
    const rest = countdown({ timeoutMs });
    const call = () => {
      const left = rest().timeoutMs;
      if (left !== undefined && left <= 0) scope.abort(TIME_UP);
      return new Call(this, request, scope, left).run();
    };
    const queue = this.queueOf(request);
    let entered = false;
    try {
      if (queue && !queue.tryEnter()) await this.awaitPlace(queue, request, scope, timeoutMs === undefined);
      entered = true;
      const answer = await call();
      const cutOff = request.method === 'GET' && answer.headers.has('Dunlin-Degraded');
      return cutOff && this.moveOn(answer.node, request) ? await call().catch(() => answer) : answer;
    } finally {
      if (entered) queue?.leave();
      scope.end();
    }
  }

  /**
   * A long poll has no queue, because it would keep its place for long.
   * @param {Request} request
   */
  queueOf({ wait, urgent, patience }) {
    if (wait) return undefined;
    if (urgent) return this.urgentCalls;
    return patience ? this.newLocks : this.calls; // only locks have a patience
  }

  /**
   * Returns with a place in the queue, or throws.
   * @param {Queue} queue
   * @param {Request} request
   * @param {Scope} scope of the call
   * @param {boolean} defaultDeadline the call waits for as long as other calls get answers
   */
  async awaitPlace(queue, request, scope, defaultDeadline) {
    let stopTimer = () => {};
    const watch = (/** @type {number} */ ms) => {
      const seen = this.answered;
      stopTimer = afterAwake(ms, () => {
        if (this.answered === seen) scope.abort(NO_ANSWERS);
        else watch(Math.max(this.answered + DEFAULT_DEADLINE - now(), LEAST_WATCH));
      });
    };
    if (defaultDeadline) watch(DEFAULT_DEADLINE);
    const unlink = onAbort(request.withdraw, () => scope.abort(request.withdraw?.reason));
    const entered = await queue.enter(scope);
    stopTimer();
    unlink();
    if (entered) return;
    const { reason } = scope;
    const late = reason === TIME_UP || reason === NO_ANSWERS;
    throw doubt(request, request.unsure, late ? new Unavailable(`${reason}; the call was still in the client's queue`) : reason);
  }

  /**
   * Avoids a node that has done only a part of a request, and reports whether another node should get it.
   * @param {import('./pool.js').Node} node
   * @param {Request} request
   */
  moveOn(node, request) {
    node.fail(DOUBTED);
    return !request.once && this.pool.hasSpare(node);
  }

  /** Takes the token for one retry, and reports whether there was one. Each second returns one token. */
  spend() {
    this.spent = Math.max(this.spent - (now() - this.refilled) / 1000, 0);
    this.refilled = now();
    if (this.spent + 1 > BUDGET) return false;
    this.spent++;
    return true;
  }

  reward() {
    this.spent = Math.max(this.spent - 0.1, 0);
  }
}
