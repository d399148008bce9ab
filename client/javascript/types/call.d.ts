/**
 * Turns the error of a write into OutcomeUnknown if any attempt may have had an effect (rule 6).
 * @param {Request} request
 * @param {boolean | undefined} unsure
 * @param {unknown} error
 */
export function doubt({ writes, headers, since }: Request, unsure: boolean | undefined, error: unknown): unknown;
export const DEFAULT_DEADLINE: 30000;
export const TIME_UP: "the time is over";
/**
 * @typedef {object} CallOptions
 * @property {AbortSignal} [signal] ends the call with the signal's reason, or with OutcomeUnknown if a write may have been sent
 * @property {number} [timeoutMs] for the whole call. Without it, an answer must begin within 30 s after the call has left the queue
 */
/**
 * What stays the same over the attempts of a call.
 * @typedef {object} Request
 * @property {string} method
 * @property {string} path
 * @property {Record<string, unknown>} query undefined values are left out
 * @property {Record<string, string>} [headers]
 * @property {Uint8Array} [body]
 * @property {boolean} [writes]
 * @property {boolean} [once] it must not be repeated after it may have had an effect
 * @property {boolean} [unsure] an earlier call of the same write may have had an effect
 * @property {string} [since] the parameter for attempts after one with an unknown outcome
 * @property {number} [wait] how long the node may wait for a change
 * @property {number} [work] how long the node may be silent otherwise, if that is more than usual
 * @property {number} [patience] bounds each attempt more tightly, and lifts the budget
 * @property {boolean} [urgent] it keeps or releases a lock, so it does not wait behind other calls
 * @property {AbortSignal} [withdraw] ends the call only while it is in the queue
 * @property {boolean} [probe] it is not about keys, so a cut-off node would answer it
 * @property {import('./session.js').Session} [session] in place of the client's
 */
/** @typedef {import('./attempt.js').Answer & {unsure: boolean}} Answer unsure: an earlier attempt may have had an effect */
export class Call {
    /**
     * @param {import('./caller.js').Caller} caller
     * @param {Request} request
     * @param {import('./time.js').Scope} signal
     * @param {number} [timeoutMs] the signal enforces it
     */
    constructor(caller: import('./caller.js').Caller, request: Request, signal: import('./time.js').Scope, timeoutMs?: number | undefined);
    caller: import("./caller.js").Caller;
    request: Request;
    signal: import("./time.js").Scope;
    began: number;
    upload: number;
    /** For the first byte of an answer. */
    deadline: number;
    ownDeadline: boolean;
    reconnected: boolean;
    attempts: number;
    misses: number;
    left: boolean;
    unsure: boolean;
    /** @type {Map<import('./pool.js').Node, DunlinError>} the latest failure at each node; the last one is the latest of all */
    failures: Map<import('./pool.js').Node, DunlinError>;
    run(): Promise<import("./attempt.js").Answer & {
        unsure: boolean;
    }>;
    /** Moves the default deadline so that it allows an attempt. The process may have been paused since the call began. */
    leaveTime(): void;
    /**
     * The node for the next attempt, or undefined if the call is over. A retry waits until that node wants requests again.
     * @param {import('./pool.js').Node} [previous]
     */
    nextNode(previous?: import("./pool.js").Node | undefined): Promise<import("./pool.js").Node | undefined>;
    /**
     * The limits double with each miss, so that a slow node gets its chance.
     * @returns {import('./attempt.js').Plan}
     */
    plan(): import('./attempt.js').Plan;
    /**
     * Records a failure that may pass (rule 5). Reports whether the node may be at work, so that a retry adds to the cluster's load.
     * @param {Attempt} attempt
     * @param {Unavailable} failure
     */
    blame({ node, abandoned, passedProbe, retryAfter }: Attempt, { problem }: Unavailable): boolean;
    /** The error of a call that no node has served. It says what went wrong at each node. */
    unavailable(): Unavailable;
}
export type CallOptions = {
    /**
     * ends the call with the signal's reason, or with OutcomeUnknown if a write may have been sent
     */
    signal?: AbortSignal | undefined;
    /**
     * for the whole call. Without it, an answer must begin within 30 s after the call has left the queue
     */
    timeoutMs?: number | undefined;
};
/**
 * What stays the same over the attempts of a call.
 */
export type Request = {
    method: string;
    path: string;
    /**
     * undefined values are left out
     */
    query: Record<string, unknown>;
    headers?: Record<string, string> | undefined;
    body?: Uint8Array | undefined;
    writes?: boolean | undefined;
    /**
     * it must not be repeated after it may have had an effect
     */
    once?: boolean | undefined;
    /**
     * an earlier call of the same write may have had an effect
     */
    unsure?: boolean | undefined;
    /**
     * the parameter for attempts after one with an unknown outcome
     */
    since?: string | undefined;
    /**
     * how long the node may wait for a change
     */
    wait?: number | undefined;
    /**
     * how long the node may be silent otherwise, if that is more than usual
     */
    work?: number | undefined;
    /**
     * bounds each attempt more tightly, and lifts the budget
     */
    patience?: number | undefined;
    /**
     * it keeps or releases a lock, so it does not wait behind other calls
     */
    urgent?: boolean | undefined;
    /**
     * ends the call only while it is in the queue
     */
    withdraw?: AbortSignal | undefined;
    /**
     * it is not about keys, so a cut-off node would answer it
     */
    probe?: boolean | undefined;
    /**
     * in place of the client's
     */
    session?: import("./session.js").Session | undefined;
};
/**
 * unsure: an earlier attempt may have had an effect
 */
export type Answer = import('./attempt.js').Answer & {
    unsure: boolean;
};
import { DunlinError } from "./errors.js";
import { Attempt } from "./attempt.js";
import { Unavailable } from "./errors.js";
