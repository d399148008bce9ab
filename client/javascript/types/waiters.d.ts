export class Waiters {
    /**
     * Joins the waiters for a lock. The caller must call quit.
     * @param {Map<string, Waiters>} all those of a client
     * @param {string} path of the lock
     */
    static join(all: Map<string, Waiters>, path: string): Waiters;
    /** @param {() => void} forget */
    constructor(forget: () => void);
    /** @private */
    private forget;
    /** @private */
    private count;
    /** Only the waiter that has the turn asks the cluster. */
    turn: Queue;
    /** @type {import('./errors.js').Locked | undefined} names the last holder that any of the waiters has seen */
    held: import('./errors.js').Locked | undefined;
    quit(): void;
    /** Lets all waiters ask at once. When the cluster is down, they would otherwise fail one after another. */
    disband(): void;
}
import { Queue } from "./queue.js";
