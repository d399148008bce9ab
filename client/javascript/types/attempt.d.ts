export const LATE: "no answer in time";
export const LEFT: "the node has stopped serving";
/**
 * @typedef {object} Answer
 * @property {number} status
 * @property {import('./exchange.js').HeaderMap} headers
 * @property {any} json the body; an array for lines of JSON
 * @property {import('./pool.js').Node} node
 */
/**
 * @typedef {object} Plan
 * @property {number} first the time until the first byte of the answer
 * @property {number} pause the time between later bytes
 * @property {number} whole the time for all of the attempt
 * @property {number} wait how long the node may wait for a change
 * @property {boolean} hasty one failed probe is a reason to leave
 * @property {string} [since]
 */
/** Ends itself when the node misses a limit (rule 4), or fails a probe that another node passes (rule 3). */
export class Attempt {
    /**
     * @param {import('./caller.js').Caller} caller
     * @param {import('./pool.js').Node} node
     * @param {import('./call.js').Request} request
     * @param {Plan} plan
     * @param {Scope} signal
     */
    constructor(caller: import('./caller.js').Caller, node: import('./pool.js').Node, request: import('./call.js').Request, plan: Plan, signal: Scope);
    caller: import("./caller.js").Caller;
    node: import("./pool.js").Node;
    request: import("./call.js").Request;
    plan: Plan;
    scope: Scope;
    reads: number;
    passedProbe: boolean;
    harmless: boolean;
    stale: boolean;
    strong: boolean;
    retryAfter: number;
    /** @type {unknown} why it was abandoned, if it was */
    abandoned: unknown;
    /** @returns {Promise<Answer | DunlinError>} */
    run(): Promise<Answer | DunlinError>;
    /** @param {number} wait */
    send(wait: number): Promise<import("./exchange.js").Reply>;
    /**
     * @param {import('./exchange.js').Reply} reply
     * @returns {Answer | DunlinError}
     */
    judge({ status, headers, text }: import('./exchange.js').Reply): Answer | DunlinError;
    /**
     * Probes the node whenever the attempt has been quiet. If all nodes fail their probes, the attempt stays: the cause may be
     * overload, which retries would make worse.
     * @param {number} quiet
     */
    watchNode(quiet: number): Promise<void>;
}
export type Answer = {
    status: number;
    headers: import('./exchange.js').HeaderMap;
    /**
     * the body; an array for lines of JSON
     */
    json: any;
    node: import('./pool.js').Node;
};
export type Plan = {
    /**
     * the time until the first byte of the answer
     */
    first: number;
    /**
     * the time between later bytes
     */
    pause: number;
    /**
     * the time for all of the attempt
     */
    whole: number;
    /**
     * how long the node may wait for a change
     */
    wait: number;
    /**
     * one failed probe is a reason to leave
     */
    hasty: boolean;
    since?: string | undefined;
};
import { Scope } from "./time.js";
import { DunlinError } from "./errors.js";
