// Waiting and cancelling. All times are milliseconds.

const LONGEST_TIMER = 2 ** 31 - 1; // setTimeout fires at once beyond this
const LAST_STEP = 50; // of afterAwake

/** @typedef {AbortSignal | Scope} Signal */

/** The time on a clock that never goes back. */
export const now = () => performance.now();

/**
 * Runs an action after some time, which may be Infinity.
 * @param {number} ms
 * @param {() => void} action
 * @returns {() => void} cancels the action
 */
export function after(ms, action) {
  if (ms > LONGEST_TIMER) return () => {};
  const timer = setTimeout(action, Math.max(ms, 0));
  return () => clearTimeout(timer);
}

/**
 * Like after, for the time that a node gets. A blocked event loop or a paused process reads no answer, and runs its timers first when
 * it wakes. So the time passes in steps, and a step that ends late counts only for half of what was left.
 * @param {number} ms
 * @param {() => void} action
 * @returns {() => void} cancels the action
 */
export function afterAwake(ms, action) {
  if (ms <= LAST_STEP) return after(ms, action);
  const step = Math.floor(ms / 2);
  let cancel = after(step, () => (cancel = afterAwake(ms - step, action)));
  return () => cancel();
}

/** @type {WeakMap<AbortSignal, Set<() => void>>} */
const listeners = new WeakMap();

/**
 * Runs an action when a signal aborts, or at once if it has. A signal gets only one listener, because Node warns of more than ten.
 * @param {Signal | undefined} signal
 * @param {() => void} action
 * @returns {() => void} cancels the action
 */
export function onAbort(signal, action) {
  if (signal?.aborted) action();
  if (!signal || signal.aborted) return () => {};
  const actions = signal instanceof Scope ? signal.actions : listeners.get(signal) ?? listen(signal);
  actions.add(action);
  return () => actions.delete(action);
}

/** @param {AbortSignal} signal */
function listen(signal) {
  /** @type {Set<() => void>} */
  const actions = new Set();
  listeners.set(signal, actions);
  signal.addEventListener('abort', () => actions.forEach((run) => run()), { once: true });
  return actions;
}

/**
 * Waits for the first of some promises. The result is undefined if the time is over, or the signal aborts, before that.
 * @template T
 * @param {Iterable<Promise<T>>} promises none of them rejects
 * @param {number} ms
 * @param {Signal} [signal]
 * @returns {Promise<T | undefined>}
 */
export async function race(promises, ms, signal) {
  const over = new Scope(signal).limit(ms);
  try {
    return await Promise.race([...promises, new Promise((resolve) => onAbort(over, () => resolve(undefined)))]);
  } finally {
    over.end();
  }
}

/**
 * Waits until the time is over or the signal aborts. It never throws: the caller's next step notices the signal.
 * @param {number} ms
 * @param {Signal} [signal]
 */
export const sleep = (ms, signal) => race([], ms, signal);

/** A signal that aborts with its parents, or at a time limit. Its owner must call end. */
export class Scope {
  /** @param {(Signal | undefined)[]} parents */
  constructor(...parents) {
    this.aborted = false;
    /** @type {any} */
    this.reason = undefined;
    /** @type {Set<() => void>} for onAbort */
    this.actions = new Set();
    /** @private @type {AbortController | undefined} */
    this.controller = undefined;
    /** @private */
    this.unlink = parents.map((parent) => onAbort(parent, () => this.abort(parent?.reason)));
    /** @private */
    this.stopTimer = () => {};
  }

  /** For code outside this package. An AbortSignal is costly in Node, so a scope makes one only on demand. */
  get signal() {
    this.controller = this.controller ?? new AbortController();
    if (this.aborted) this.controller.abort(this.reason);
    return this.controller.signal;
  }

  /**
   * Sets the time limit, in place of an earlier one.
   * @param {number} ms
   * @param {unknown} [reason]
   */
  limit(ms, reason = 'the time is over') {
    this.stopTimer();
    this.stopTimer = after(ms, () => this.abort(reason));
    return this;
  }

  /**
   * Like limit, with the clock of afterAwake.
   * @param {number} ms
   * @param {unknown} reason
   */
  limitAwake(ms, reason) {
    this.stopTimer();
    this.stopTimer = afterAwake(ms, () => this.abort(reason));
    return this;
  }

  /** @param {unknown} reason */
  abort(reason) {
    if (this.aborted) return;
    this.aborted = true;
    this.reason = reason;
    this.actions.forEach((run) => run());
    this.controller?.abort(reason);
  }

  /** Drops the timer and the links to the parents. */
  end() {
    this.stopTimer();
    this.unlink.forEach((unlink) => unlink());
  }
}

/**
 * Runs an action with a signal that aborts after some time.
 * @template T
 * @param {number} ms
 * @param {(signal: AbortSignal) => Promise<T>} action
 * @param {AbortSignal} [signal]
 */
export async function within(ms, action, signal) {
  const scope = new Scope(signal).limit(ms);
  try {
    return await action(scope.signal);
  } finally {
    scope.end();
  }
}

/**
 * Shares one timeoutMs among several calls.
 * @template {{timeoutMs?: number}} T
 * @param {T} options
 * @returns {() => T} the options for the next call
 */
export function countdown(options) {
  const { timeoutMs } = options;
  const began = now();
  return () => (timeoutMs === undefined ? options : { ...options, timeoutMs: timeoutMs - (now() - began) });
}

/**
 * Makes return and throw end a generator at once. By themselves, they wait behind a pending next, which may be a long poll.
 * @template T
 * @param {AbortSignal | undefined} signal the caller's
 * @param {(signal: AbortSignal) => AsyncGenerator<T, void>} generate
 * @returns {AsyncGenerator<T, void>}
 */
export function interruptible(signal, generate) {
  const left = new Scope();
  const generator = (async function* () {
    const scope = new Scope(signal, left);
    try {
      yield* generate(scope.signal);
    } catch (error) {
      if (!left.aborted || error !== left.reason) throw error;
    } finally {
      scope.end();
    }
  })();
  for (const name of /** @type {const} */ (['return', 'throw'])) {
    const end = generator[name].bind(generator);
    generator[name] = (/** @type {any} */ value) => {
      left.abort(new Error('the reader has left'));
      return end(value);
    };
  }
  return generator;
}
