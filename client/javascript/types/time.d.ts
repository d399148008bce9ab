/**
 * Runs an action after some time, which may be Infinity.
 * @param {number} ms
 * @param {() => void} action
 * @returns {() => void} cancels the action
 */
export function after(ms: number, action: () => void): () => void;
/**
 * Like after, for the time that a node gets. A blocked event loop or a paused process reads no answer, and runs its timers first when
 * it wakes. So the time passes in steps, and a step that ends late counts only for half of what was left.
 * @param {number} ms
 * @param {() => void} action
 * @returns {() => void} cancels the action
 */
export function afterAwake(ms: number, action: () => void): () => void;
/**
 * Runs an action when a signal aborts, or at once if it has. A signal gets only one listener, because Node warns of more than ten.
 * @param {Signal | undefined} signal
 * @param {() => void} action
 * @returns {() => void} cancels the action
 */
export function onAbort(signal: Signal | undefined, action: () => void): () => void;
/**
 * Waits for the first of some promises. The result is undefined if the time is over, or the signal aborts, before that.
 * @template T
 * @param {Iterable<Promise<T>>} promises none of them rejects
 * @param {number} ms
 * @param {Signal} [signal]
 * @returns {Promise<T | undefined>}
 */
export function race<T>(promises: Iterable<Promise<T>>, ms: number, signal?: Signal | undefined): Promise<T | undefined>;
/**
 * Runs an action with a signal that aborts after some time.
 * @template T
 * @param {number} ms
 * @param {(signal: AbortSignal) => Promise<T>} action
 * @param {AbortSignal} [signal]
 */
export function within<T>(ms: number, action: (signal: AbortSignal) => Promise<T>, signal?: AbortSignal | undefined): Promise<T>;
/**
 * Shares one timeoutMs among several calls.
 * @template {{timeoutMs?: number}} T
 * @param {T} options
 * @returns {() => T} the options for the next call
 */
export function countdown<T extends {
    timeoutMs?: number | undefined;
}>(options: T): () => T;
/**
 * Makes return and throw end a generator at once. By themselves, they wait behind a pending next, which may be a long poll.
 * @template T
 * @param {AbortSignal | undefined} signal the caller's
 * @param {(signal: AbortSignal) => AsyncGenerator<T, void>} generate
 * @returns {AsyncGenerator<T, void>}
 */
export function interruptible<T>(signal: AbortSignal | undefined, generate: (signal: AbortSignal) => AsyncGenerator<T, void, any>): AsyncGenerator<T, void, any>;
export function now(): number;
export function sleep(ms: number, signal?: Signal | undefined): Promise<any>;
/** A signal that aborts with its parents, or at a time limit. Its owner must call end. */
export class Scope {
    /** @param {(Signal | undefined)[]} parents */
    constructor(...parents: (Signal | undefined)[]);
    aborted: boolean;
    /** @type {any} */
    reason: any;
    /** @type {Set<() => void>} for onAbort */
    actions: Set<() => void>;
    /** @private @type {AbortController | undefined} */
    private controller;
    /** @private */
    private unlink;
    /** @private */
    private stopTimer;
    /** For code outside this package. An AbortSignal is costly in Node, so a scope makes one only on demand. */
    get signal(): AbortSignal;
    /**
     * Sets the time limit, in place of an earlier one.
     * @param {number} ms
     * @param {unknown} [reason]
     */
    limit(ms: number, reason?: unknown): Scope;
    /**
     * Like limit, with the clock of afterAwake.
     * @param {number} ms
     * @param {unknown} reason
     */
    limitAwake(ms: number, reason: unknown): Scope;
    /** @param {unknown} reason */
    abort(reason: unknown): void;
    /** Drops the timer and the links to the parents. */
    end(): void;
}
export type Signal = AbortSignal | Scope;
