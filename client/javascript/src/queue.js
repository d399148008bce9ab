// A bound on what runs at once.

import { onAbort } from './time.js';

/** @typedef {{admit: () => void, previous: Waiter, next: Waiter}} Waiter */

/** Gives a number of places to its callers, in the order of their arrival. */
export class Queue {
  /** @param {number} places */
  constructor(places) {
    /** @private */
    this.free = places;
    /** @private The waiters form a ring with this head, so that any of them can leave in constant time. */
    this.head = /** @type {Waiter} */ ({});
    this.head.previous = this.head.next = this.head;
  }

  /** Takes a place if one is free, and reports whether it has. */
  tryEnter() {
    if (this.free === 0) return false;
    this.free--;
    return true;
  }

  /**
   * Waits for a place.
   * @param {import('./time.js').Signal} signal
   * @returns {Promise<boolean>} false if the signal has ended the wait. After true, the caller must call leave
   */
  async enter(signal) {
    if (this.tryEnter()) return true;
    if (signal.aborted) return false;
    return new Promise((resolve) => {
      const end = (/** @type {boolean} */ entered) => {
        waiter.previous.next = waiter.next;
        waiter.next.previous = waiter.previous;
        unlink();
        resolve(entered);
      };
      const waiter = { admit: () => end(true), previous: this.head.previous, next: this.head };
      waiter.previous.next = waiter.next.previous = waiter;
      const unlink = onAbort(signal, () => end(false));
    });
  }

  leave() {
    if (this.head.next === this.head) this.free++;
    else this.head.next.admit();
  }

  /** Lifts the bound, and admits all waiters. */
  admitAll() {
    this.free = Infinity;
    while (this.head.next !== this.head) this.head.next.admit();
  }
}
