/** @typedef {{admit: () => void, previous: Waiter, next: Waiter}} Waiter */
/** Gives a number of places to its callers, in the order of their arrival. */
export class Queue {
    /** @param {number} places */
    constructor(places: number);
    /** @private */
    private free;
    /** @private The waiters form a ring with this head, so that any of them can leave in constant time. */
    private head;
    /** Takes a place if one is free, and reports whether it has. */
    tryEnter(): boolean;
    /**
     * Waits for a place.
     * @param {import('./time.js').Signal} signal
     * @returns {Promise<boolean>} false if the signal has ended the wait. After true, the caller must call leave
     */
    enter(signal: import('./time.js').Signal): Promise<boolean>;
    leave(): void;
    /** Lifts the bound, and admits all waiters. */
    admitAll(): void;
}
export type Waiter = {
    admit: () => void;
    previous: Waiter;
    next: Waiter;
};
