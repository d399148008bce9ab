/**
 * @typedef {object} TLSOptions Node's tls.connect gets these, and any other of its options.
 * @property {string | Uint8Array | (string | Uint8Array)[]} [ca] the authorities to trust, as PEM, in place of Node's
 * @property {string | Uint8Array} [cert] the client's certificate, as PEM
 * @property {string | Uint8Array} [key] the key of that certificate, as PEM
 */
/** Kept connections. The queue of calls bounds those in use. An idle connection does not keep the process alive. */
export class Connections {
    /** @param {TLSOptions} [tls] */
    constructor(tls?: TLSOptions | undefined);
    /** @private A bad certificate throws here, and not in each attempt. */
    private tls;
    /** @private @type {Map<string, {module: any, agent: any, host: string, port: string, prefix: string}>} by the node's URL */
    private routes;
    /**
     * @param {import('./exchange.js').Exchange} exchange
     * @returns {Promise<import('./exchange.js').Reply>}
     */
    send(exchange: import('./exchange.js').Exchange): Promise<import('./exchange.js').Reply>;
    /**
     * Closes the idle connections to some nodes, unless another client uses them soon.
     * @param {string[]} bases
     */
    release(bases: string[]): void;
    /**
     * @private
     * @param {string} base
     */
    private route;
}
/**
 * Node's tls.connect gets these, and any other of its options.
 */
export type TLSOptions = {
    /**
     * the authorities to trust, as PEM, in place of Node's
     */
    ca?: string | Uint8Array | (string | Uint8Array)[] | undefined;
    /**
     * the client's certificate, as PEM
     */
    cert?: string | Uint8Array | undefined;
    /**
     * the key of that certificate, as PEM
     */
    key?: string | Uint8Array | undefined;
};
