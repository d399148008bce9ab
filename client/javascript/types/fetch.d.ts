/** @typedef {(url: string, init: RequestInit) => Promise<Response>} Fetch */
/**
 * @param {Fetch} fetch
 * @param {import('./exchange.js').Exchange} exchange
 * @returns {Promise<import('./exchange.js').Reply>}
 */
export function sendByFetch(fetch: Fetch, { base, target, method, headers, body, scope, onBytes }: import('./exchange.js').Exchange): Promise<import('./exchange.js').Reply>;
/**
 * Whether the global fetch is Node's own, with its default settings. A program that has replaced fetch or its dispatcher, as for a
 * mock, a proxy or certificates, expects requests to go there. Node has no interface for this question, so any doubt means no.
 */
export function fetchIsUntouched(): boolean;
export type Fetch = (url: string, init: RequestInit) => Promise<Response>;
