export const TIME_UP: "the time for taking the lock is over";
export const DONE: "the work is done";
export function holderOf(entry: import('./values.js').Entry): string;
export function heldBy(holder: string): Locked;
/** The key of a lock, as one holder knows it. */
export class Lease {
    /**
     * @param {import('./keys.js').Target} target
     * @param {string} value unique, so a read tells whether a write with an unknown outcome has taken effect
     * @param {number} ttl
     */
    constructor(target: import('./keys.js').Target, value: string, ttl: number);
    target: import("./keys.js").Target;
    value: string;
    ttl: number;
    options: {
        strong: boolean;
        urgent: boolean;
        patience: number;
    };
    /** @type {string | undefined} of the key, while it is held */
    etag: string | undefined;
    fence: bigint;
    since: number;
    doubtful: boolean;
    deadline(): number;
    /**
     * Takes the lock. Once it has found the lock held, it outlasts failures that may pass.
     * @param {AbortSignal} signal
     * @param {import('./waiters.js').Waiters} [waiters] without them, it throws Locked in place of waiting
     */
    acquire(signal: AbortSignal, waiters?: import("./waiters.js").Waiters | undefined): Promise<void>;
    /**
     * Makes one attempt to create the key. After an abort, it still waits briefly for the answer: a write that is cut off could
     * arrive after abandon has looked for it.
     * @param {AbortSignal} signal
     */
    take(signal: AbortSignal): Promise<void>;
    /** Removes the key if a failed acquire has left it behind. If that fails, the key expires. */
    abandon(): Promise<void>;
    /**
     * Returns when the key has no value, or when it is time to look again.
     * @param {AbortSignal} signal
     */
    awaitRelease(signal: AbortSignal): Promise<void>;
    /**
     * Renews the lock whenever a third of its ttl has passed, until the signal aborts.
     * @param {AbortSignal} signal
     * @returns {Promise<LockLost | undefined>}
     */
    keep(signal: AbortSignal): Promise<LockLost | undefined>;
    /** @param {AbortSignal} signal */
    renew(signal: AbortSignal): Promise<void>;
    /**
     * Creates the key, or renews it if it is held. Throws Locked if the key is not, or did not stay, this holder's.
     * @param {AbortSignal} signal
     * @param {AbortSignal} [withdraw] ends only a wait in the client's queue
     */
    store(signal: AbortSignal, withdraw?: AbortSignal | undefined): Promise<void>;
    /**
     * Reads the key, whose version a write with a lost answer may have changed. Reports whether the key has a value, and throws Locked
     * if that is not this holder's.
     * @param {AbortSignal} signal
     */
    refresh(signal: AbortSignal): Promise<boolean>;
    /**
     * Deletes the key if it is still this holder's, and throws LockLost if it is not.
     * @param {AbortSignal} signal
     */
    release(signal: AbortSignal): Promise<void>;
}
import { Locked } from "./errors.js";
import { LockLost } from "./errors.js";
