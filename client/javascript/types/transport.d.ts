/**
 * Only the returned functions know the token and the key, so that printing a client does not show them.
 * @param {string[]} bases the URLs of the nodes
 * @param {import('./client.js').ClientOptions} options
 * @returns {Transport}
 */
export function transportOf(bases: string[], { token, tls, fetch: custom }: import('./client.js').ClientOptions): Transport;
export type Transport = {
    /**
     * rejects with Broken
     */
    send: (exchange: import('./exchange.js').Exchange) => Promise<import('./exchange.js').Reply>;
    close: () => void;
};
