// The waiters of one client for one lock. If all of them asked the cluster after each release, the cost would grow with their square.

import { Queue } from './queue.js';

export class Waiters {
  /**
   * Joins the waiters for a lock. The caller must call quit.
   * @param {Map<string, Waiters>} all those of a client
   * @param {string} path of the lock
   */
  static join(all, path) {
    /** @type {Waiters} */
    const waiters = all.get(path) ?? new Waiters(() => all.get(path) === waiters && all.delete(path));
    all.set(path, waiters);
    waiters.count++;
    return waiters;
  }

  /** @param {() => void} forget */
  constructor(forget) {
    /** @private */
    this.forget = forget;
    /** @private */
    this.count = 0;
    /** Only the waiter that has the turn asks the cluster. */
    this.turn = new Queue(1);
    /** @type {import('./errors.js').Locked | undefined} names the last holder that any of the waiters has seen */
    this.held = undefined;
  }

  quit() {
    if (--this.count === 0) this.forget();
  }

  /** Lets all waiters ask at once. When the cluster is down, they would otherwise fail one after another. */
  disband() {
    this.forget();
    this.turn.admitAll();
  }
}
