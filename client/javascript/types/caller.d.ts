/** @typedef {import('./call.js').Request} Request */
export class Caller {
    /**
     * @param {string[]} urls
     * @param {import('./transport.js').Transport} transport
     * @param {{maxCalls: number, session?: import('./session.js').Session}} options
     */
    constructor(urls: string[], transport: import('./transport.js').Transport, { maxCalls, session }: {
        maxCalls: number;
        session?: import('./session.js').Session;
    });
    open: Scope;
    pool: Pool;
    calls: Queue;
    urgentCalls: Queue;
    newLocks: Queue;
    answered: number;
    /** @type {Map<string, import('./waiters.js').Waiters>} by the path of their lock */
    waiters: Map<string, import('./waiters.js').Waiters>;
    session: import("./session.js").Session | undefined;
    /** @type {Map<string, string>} a recent version of the strong keys that were used lately, by path */
    versions: Map<string, string>;
    spent: number;
    refilled: number;
    /** A logger may serialise a client or a bucket, and this state has circles. */
    toJSON(): {};
    /**
     * Sends a request until a node answers it for good, or the attempts, the budget or the time are used up.
     * @param {Request} request
     * @param {import('./call.js').CallOptions} options
     * @returns {Promise<import('./call.js').Answer>}
     */
    send(request: Request, { signal, timeoutMs }: import('./call.js').CallOptions): Promise<import('./call.js').Answer>;
    /**
     * A long poll has no queue, because it would keep its place for long.
     * @param {Request} request
     */
    queueOf({ wait, urgent, patience }: Request): Queue | undefined;
    /**
     * Returns with a place in the queue, or throws.
     * @param {Queue} queue
     * @param {Request} request
     * @param {Scope} scope of the call
     * @param {boolean} defaultDeadline the call waits for as long as other calls get answers
     */
    awaitPlace(queue: Queue, request: Request, scope: Scope, defaultDeadline: boolean): Promise<void>;
    /**
     * Avoids a node that has done only a part of a request, and reports whether another node should get it.
     * @param {import('./pool.js').Node} node
     * @param {Request} request
     */
    moveOn(node: import('./pool.js').Node, request: Request): boolean;
    /** Takes the token for one retry, and reports whether there was one. Each second returns one token. */
    spend(): boolean;
    reward(): void;
}
export type Request = import('./call.js').Request;
import { Scope } from "./time.js";
import { Pool } from "./pool.js";
import { Queue } from "./queue.js";
