// Work under a lock.

import { LockLost, Unavailable, messageOf } from './errors.js';
import { serializable } from './json.js';
import { DONE, Lease, TIME_UP, heldBy } from './lease.js';
import { Scope, now, within } from './time.js';
import { randomText } from './values.js';
import { Waiters } from './waiters.js';

const DEFAULT_TTL = 30000;
const LEAST_TTL = 1000;
const RELEASE_LIMIT = 10000;
const LAST_TRY_LIMIT = 1000; // for a waiter whose time has ended before its turn

/**
 * @typedef {object} LockOptions
 * @property {number} [ttlMs] how long the lock outlives a holder that has crashed: at least 1 s, by default 30 s
 * @property {string} [holder] the name that others see
 * @property {boolean} [wait] false: throw Locked if the lock is held. It is no duration: timeoutMs limits the wait
 * @property {number} [timeoutMs] bounds the taking, which includes the wait. If no node answers, the clean-up takes up to 5 s more
 * @property {AbortSignal} [signal] ends the taking, and aborts the signal of the work
 */

/**
 * @typedef {object} Lock
 * @property {bigint} fence higher than that of every earlier holder. What the lock protects must refuse lower fences than it has seen
 * @property {AbortSignal} signal aborts with LockLost, at the latest a tenth of the ttl before anybody else can take the lock
 */

/**
 * @template T
 * @param {import('./keys.js').Target} target
 * @param {(lock: Lock) => T | Promise<T>} work
 * @param {LockOptions} options
 */
export async function withLock(target, work, { ttlMs = DEFAULT_TTL, holder = 'javascript', wait = true, timeoutMs = Infinity, signal }) {
  target.refuseDots('a lock');
  if (!(Number.isFinite(ttlMs) && ttlMs >= LEAST_TTL)) throw new RangeError(`the ttlMs of a lock is ${ttlMs}; use at least ${LEAST_TTL}`);
  const lease = new Lease(target, `${holder} ${randomText()}`, ttlMs);
  const taking = new Scope(signal, target.caller.open).limit(timeoutMs, TIME_UP);
  try {
    await (wait ? acquireInTurn(lease, holder, taking, signal) : lease.acquire(taking.signal));
  } catch (error) {
    await lease.abandon();
    throw error;
  } finally {
    taking.end();
  }

  const working = new Scope(signal);
  const keeping = new Scope(target.caller.open);
  const kept = lease.keep(keeping.signal).then((lost) => {
    if (lost) working.abort(lost);
    return lost;
  });
  const lock = serializable({ fence: lease.fence, signal: working.signal });
  const [outcome] = await Promise.allSettled([(async () => work(lock))()]);
  keeping.abort(DONE);
  const lost = await kept;
  working.end();
  keeping.end();
  if (lost) throw lost; // the key is gone, or will expire
  const inTime = now() < lease.deadline();
  try {
    await within(RELEASE_LIMIT, (limit) => lease.release(limit));
  } catch (error) {
    if (error instanceof LockLost) throw error;
    if (!inTime) throw new LockLost(`the lock was not renewed in time: ${messageOf(error)}`);
    // The work has had the lock throughout, and the key will expire.
  }
  if (outcome.status === 'rejected') throw outcome.reason;
  return /** @type {T} */ (outcome.value);
}

/**
 * Waits behind the client's other waiters, and then for the lock. The turn passes on as soon as the lock is taken, so the next waiter
 * notices if the key expires or is deleted while its holder still works.
 * @param {Lease} lease
 * @param {string} holder
 * @param {Scope} taking
 * @param {AbortSignal} [signal] the caller's
 */
async function acquireInTurn(lease, holder, taking, signal) {
  const { caller, path } = lease.target;
  const waiters = Waiters.join(caller.waiters, path);
  if (!(await waiters.turn.enter(taking))) {
    waiters.quit();
    if (taking.reason !== TIME_UP) throw taking.reason;
    const lastTry = new Scope(signal, caller.open).limit(LAST_TRY_LIMIT, TIME_UP);
    return lease.acquire(lastTry.signal)
      .catch((error) => Promise.reject(error instanceof Unavailable ? waiters.held ?? error : error))
      .finally(() => lastTry.end());
  }
  try {
    await lease.acquire(taking.signal, waiters);
    waiters.held = heldBy(holder);
  } catch (error) {
    if (!taking.aborted) waiters.disband();
    throw error;
  } finally {
    waiters.turn.leave();
    waiters.quit();
  }
}
