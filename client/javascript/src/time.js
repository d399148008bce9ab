// Waiting and cancelling. All times are milliseconds.

const LONGEST_TIMER = 2 ** 31 - 1; // setTimeout fires at once beyond this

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

/** @type {WeakMap<AbortSignal, Set<() => void>>} */
const listeners = new WeakMap();

/**
 * Runs an action when a signal aborts, or at once if it has. A signal gets only one listener, because Node warns of more than ten.
 * @param {AbortSignal | undefined} signal
 * @param {() => void} action
 * @returns {() => void} cancels the action
 */
export function onAbort(signal, action) {
  if (signal?.aborted) action();
  if (!signal || signal.aborted) return () => {};
  const actions = listeners.get(signal) ?? new Set();
  if (!listeners.has(signal)) {
    listeners.set(signal, actions);
    signal.addEventListener('abort', () => actions.forEach((run) => run()), { once: true });
  }
  actions.add(action);
  return () => actions.delete(action);
}

/**
 * Waits for the first of some promises. The result is undefined if the time is over, or the signal aborts, before that.
 * @template T
 * @param {Iterable<Promise<T>>} promises none of them rejects
 * @param {number} ms
 * @param {AbortSignal} [signal]
 * @returns {Promise<T | undefined>}
 */
export async function race(promises, ms, signal) {
  const over = new Scope(signal).limit(ms);
  try {
    return await Promise.race([...promises, new Promise((resolve) => onAbort(over.signal, () => resolve(undefined)))]);
  } finally {
    over.end();
  }
}

/**
 * Waits until the time is over or the signal aborts. It never throws: the caller's next step notices the signal.
 * @param {number} ms
 * @param {AbortSignal} [signal]
 */
export const sleep = (ms, signal) => race([], ms, signal);

/** A signal that aborts with its parents, or at a time limit. Its owner must call end. */
export class Scope {
  /** @param {(AbortSignal | undefined)[]} parents */
  constructor(...parents) {
    /** @private */
    this.controller = new AbortController();
    this.signal = this.controller.signal;
    /** @private */
    this.unlink = parents.map((parent) => onAbort(parent, () => this.abort(parent?.reason)));
    /** @private */
    this.stopTimer = () => {};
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

  /** @param {unknown} [reason] */
  abort(reason) {
    this.controller.abort(reason);
  }

  /** Drops the timer and the links to the parents. */
  end() {
    this.stopTimer();
    this.unlink.forEach((unlink) => unlink());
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
