/**
 * Whether an error shows that no connection has carried the request. Node says so; browsers do not.
 * @param {any} error
 * @returns {boolean}
 */
export function neverConnected(error: any): boolean;
/**
 * Leaves out the headers without a value, and trims the others as fetch does. Throws for a value that HTTP cannot carry, since a
 * failure of the transport would look like one of the node.
 * @param {Record<string, string | false | undefined>} all
 */
export function headersOf(all: Record<string, string | false | undefined>): Record<string, string>;
/** @typedef {{get(name: string): string | null, has(name: string): boolean}} HeaderMap */
/** @typedef {{status: number, headers: HeaderMap, text: string}} Reply */
/**
 * @typedef {object} Exchange
 * @property {string} base the URL of the node
 * @property {string} target the path and the query
 * @property {string} method
 * @property {Record<string, string>} [headers]
 * @property {Uint8Array} [body]
 * @property {import('./time.js').Scope} scope ends the exchange, and closes its connection
 * @property {() => void} [onBytes] runs when a part of the answer has arrived, and more may follow
 */
/** An exchange has ended without a whole answer. */
export class Broken extends Error {
    /**
     * @param {any} cause
     * @param {{unsent?: boolean, stale?: boolean}} [known]
     */
    constructor(cause: any, known?: {
        unsent?: boolean | undefined;
        stale?: boolean | undefined;
    } | undefined);
    /** No node has got the request. */
    unsent: boolean;
    /** A kept connection was closed before any answer, which a sound node does with idle ones. */
    stale: boolean;
}
export type HeaderMap = {
    get(name: string): string | null;
    has(name: string): boolean;
};
export type Reply = {
    status: number;
    headers: HeaderMap;
    text: string;
};
export type Exchange = {
    /**
     * the URL of the node
     */
    base: string;
    /**
     * the path and the query
     */
    target: string;
    method: string;
    headers?: Record<string, string> | undefined;
    body?: Uint8Array | undefined;
    /**
     * ends the exchange, and closes its connection
     */
    scope: import('./time.js').Scope;
    /**
     * runs when a part of the answer has arrived, and more may follow
     */
    onBytes?: (() => void) | undefined;
};
