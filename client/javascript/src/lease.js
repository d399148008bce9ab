// A lock is a key of a strong bucket with a ttl. Its value and its steps are those of the Go client, so both can share a lock.

import { DunlinError, LockLost, Locked, OutcomeUnknown, PreconditionFailed, Unavailable, hasType, messageOf, problemOf } from './errors.js';
import { Scope, now, onAbort, sleep, within } from './time.js';

const WAIT = 30000; // of one request that waits for a release
const ABANDON_LIMIT = 2000; // of each of the two steps after an abort: the write in flight, and its removal

// Reasons of aborts.
export const TIME_UP = 'the time for taking the lock is over';
export const DONE = 'the work is done';

/**
 * The name in the value of a lock.
 * @param {import('./values.js').Entry} entry
 */
export const holderOf = (entry) => new TextDecoder().decode(entry.bytes()).replace(/ [A-Z2-7]{26,}$/, '');

/** @param {string} holder */
export const heldBy = (holder) => new Locked(`the lock is held by ${JSON.stringify(String(holder).slice(0, 100))}`);

/**
 * Whether the answer leaves open if a write of this holder has taken effect. A read of the key can tell.
 * @param {unknown} error
 */
const needsRead = (error) => problemOf(error)?.status === 412 || hasType(problemOf(error), 'retry-forgotten');

/** The key of a lock, as one holder knows it. */
export class Lease {
  /**
   * @param {import('./keys.js').Target} target
   * @param {string} value unique, so a read tells whether a write with an unknown outcome has taken effect
   * @param {number} ttl
   */
  constructor(target, value, ttl) {
    this.target = target;
    this.value = value;
    this.ttl = ttl;
    this.options = { strong: true, urgent: true, patience: Math.max(ttl / 6, 1000) }; // a node that hangs must leave time for another
    /** @type {string | undefined} of the key, while it is held */
    this.etag = undefined;
    this.fence = BigInt(0);
    this.since = 0; // the start of the last acknowledged write, from which the ttl counts at the earliest
    this.doubtful = false; // an attempt to take the lock may have written the key
  }

  deadline() {
    return this.since + this.ttl * 0.9;
  }

  /**
   * Takes the lock. Once it has found the lock held, it outlasts failures that may pass.
   * @param {AbortSignal} signal
   * @param {import('./waiters.js').Waiters} [waiters] without them, it throws Locked in place of waiting
   */
  async acquire(signal, waiters) {
    /** @type {unknown} */
    let last = waiters?.held;
    if (last) await this.awaitRelease(signal);
    while (!signal.aborted) {
      try {
        await this.take(signal);
        if (!signal.aborted) return;
      } catch (error) {
        const passes = last && (error instanceof Unavailable || error instanceof OutcomeUnknown);
        if (!signal.aborted && !passes && !(waiters && error instanceof Locked)) throw error;
        if (error !== signal.reason) last = error;
        if (waiters && error instanceof Locked) waiters.held = error;
        await (error instanceof Locked ? this.awaitRelease(signal) : sleep(1000, signal));
      }
    }
    if (signal.reason !== TIME_UP) throw signal.reason;
    throw last instanceof Locked ? last : new Unavailable(TIME_UP, { cause: last });
  }

  /**
   * Makes one attempt to create the key. After an abort, it still waits briefly for the answer: a write that is cut off could
   * arrive after abandon has looked for it.
   * @param {AbortSignal} signal
   */
  async take(signal) {
    const lingering = new Scope();
    const unlink = onAbort(signal, () => lingering.limit(ABANDON_LIMIT));
    this.etag = undefined;
    try {
      do await this.store(lingering.signal, signal);
      while (!signal.aborted && now() - this.since > this.ttl / 2); // the answer was slow, so little may be left of the ttl
    } catch (error) {
      this.doubtful = this.doubtful || error instanceof OutcomeUnknown || this.etag !== undefined;
      throw error;
    } finally {
      unlink();
      lingering.end();
    }
  }

  /** Removes the key if a failed acquire has left it behind. If that fails, the key expires. */
  async abandon() {
    if (!this.etag && !this.doubtful) return;
    await within(ABANDON_LIMIT, async (limit) => {
      if (this.etag || (await this.refresh(limit))) await this.release(limit);
    }).catch(() => {});
  }

  /**
   * Returns when the key has no value, or when it is time to look again.
   * @param {AbortSignal} signal
   */
  async awaitRelease(signal) {
    const began = now();
    const options = { strong: true, unless: '*', wait: WAIT, timeoutMs: WAIT + this.options.patience, signal };
    const free = await this.target.read(options).then(({ unchanged }) => !unchanged, () => false);
    if (!free) await sleep(began + 1000 - now(), signal); // the node may have too many waiters
  }

  /**
   * Renews the lock whenever a third of its ttl has passed, until the signal aborts.
   * @param {AbortSignal} signal
   * @returns {Promise<LockLost | undefined>}
   */
  async keep(signal) {
    try {
      for (;;) {
        await sleep(this.since + this.ttl / 3 - now(), signal);
        signal.throwIfAborted();
        await within(this.deadline() - now(), (limit) => this.renew(limit), signal);
      }
    } catch (error) {
      if (error instanceof Locked) return new LockLost('the lock was lost: its key has expired, or was deleted or overwritten');
      return signal.reason === DONE ? undefined : new LockLost(`the lock could not be renewed in time: ${messageOf(error)}`);
    }
  }

  /** @param {AbortSignal} signal */
  async renew(signal) {
    for (;;) {
      try {
        return await this.store(signal);
      } catch (error) {
        if (error instanceof Locked) throw error;
        await sleep(50, signal);
        if (signal.aborted) throw error;
      }
    }
  }

  /**
   * Creates the key, or renews it if it is held. Throws Locked if the key is not, or did not stay, this holder's.
   * @param {AbortSignal} signal
   * @param {AbortSignal} [withdraw] ends only a wait in the client's queue
   */
  async store(signal, withdraw) {
    for (;;) {
      const began = now();
      const step = this.etag ? { ifMatch: this.etag } : { ifAbsent: true, urgent: false };
      const options = { ...this.options, ...step, ttlMs: this.ttl, signal, withdraw };
      try {
        const { etag, fence } = (await this.target.write({ op: 'put', value: this.value }, options)).written;
        if (!etag || !fence) throw new DunlinError('the answer lacks the ETag or Dunlin-Fence that a lock needs; a proxy may remove them');
        this.etag = etag;
        this.fence = fence;
        this.since = began;
        return;
      } catch (error) {
        if (!needsRead(error)) throw error;
        this.doubtful = this.doubtful || error instanceof OutcomeUnknown;
        // An absent key is free for a new attempt, unless the write has found it held, or it was this holder's.
        if (!(await this.refresh(signal)) && (this.etag || error instanceof PreconditionFailed)) throw new Locked('the lock is held');
      }
    }
  }

  /**
   * Reads the key, whose version a write with a lost answer may have changed. Reports whether the key has a value, and throws Locked
   * if that is not this holder's.
   * @param {AbortSignal} signal
   */
  async refresh(signal) {
    const entry = await this.target.get({ ...this.options, signal });
    if (!entry) return false;
    if (new TextDecoder().decode(entry.bytes()) !== this.value || !entry.fence || (this.etag && entry.fence !== this.fence)) {
      throw heldBy(holderOf(entry));
    }
    this.etag = entry.etag;
    this.fence = entry.fence;
    return true;
  }

  /**
   * Deletes the key if it is still this holder's, and throws LockLost if it is not.
   * @param {AbortSignal} signal
   */
  async release(signal) {
    for (let deleted = false; ;) { // perhaps, by an attempt with an unknown outcome
      try {
        await this.target.write({ op: 'delete' }, { ...this.options, ifMatch: this.etag, signal });
        return;
      } catch (error) {
        if (!needsRead(error)) throw error;
        deleted = deleted || error instanceof OutcomeUnknown;
      }
      const ours = await this.refresh(signal).catch((error) => (error instanceof Locked ? false : Promise.reject(error)));
      if (!ours && deleted) return;
      if (!ours) throw new LockLost('the lock was lost: its key has expired, or was deleted or overwritten');
    }
  }
}
