/**
 * @typedef {object} ClientOptions
 * @property {string} [token] sent as a bearer token
 * @property {import('./session.js').Session} [session] makes reads see all that was written and read with it before
 * @property {(url: string, init: RequestInit) => Promise<Response>} [fetch] sends all requests
 * @property {import('./http.js').TLSOptions & Record<string, unknown>} [tls] authorities and a client certificate; only in Node
 * @property {number} [maxCalls] calls at once; further ones wait. By default 100, and in a browser over http 6 for each node
 */
/** A client of one cluster. It spreads its calls over the nodes, and avoids those that fail. */
export class Dunlin {
    /**
     * Connects to nothing yet.
     * @param {string | string[]} urls of nodes in one region, such as http://127.0.0.1:8001. A string may list several with commas
     * @param {ClientOptions} [options]
     */
    constructor(urls: string | string[], options?: ClientOptions | undefined);
    /** @private */
    private caller;
    /**
     * The keys of one bucket, which need not exist. A handle is cheap, so each user can have one with a session of its own.
     * @param {string} name
     * @param {import('./options.js').BucketOptions} [defaults] for each call that takes them. Locks take only the signal
     */
    bucket(name: string, defaults?: import("./options.js").BucketOptions | undefined): Bucket;
    /**
     * Sets the named properties of a bucket, waits until they are in effect, and returns all its properties. It is safe to repeat.
     * @param {string} bucket
     * @param {import('./admin.js').Properties} properties
     * @param {import('./call.js').CallOptions} [options]
     */
    configure(bucket: string, properties: import('./admin.js').Properties, options?: import("./call.js").CallOptions | undefined): Promise<import("./admin.js").Properties>;
    /**
     * Reads the properties of a bucket.
     * @param {string} bucket
     * @param {import('./call.js').CallOptions} [options]
     */
    properties(bucket: string, options?: import("./call.js").CallOptions | undefined): Promise<import("./admin.js").Properties>;
    /**
     * Reports within a second whether any node is ready and reaches a majority. It does not wait behind other calls.
     * @param {import('./call.js').CallOptions} [options]
     */
    ready(options?: import("./call.js").CallOptions | undefined): Promise<boolean>;
    /**
     * Does operations in one request, and returns a result for each. **Check the error of each result:** a batch is no transaction.
     * A batch that writes a key after another operation on that key is not repeated after it may have had an effect.
     * Sessions do not cover batches.
     * @param {import('./batch.js').Operation[]} operations
     * @param {Omit<import('./options.js').ReadOptions, 'session'> & import('./options.js').Storing & {since?: string}} [options]
     *   for each operation
     */
    batch(operations: import('./batch.js').Operation[], options?: (Omit<import("./options.js").ReadOptions, "session"> & import("./options.js").Storing & {
        since?: string | undefined;
    }) | undefined): Promise<import("./batch.js").Result[]>;
    /** Ends all calls, watches and probes. Locks that are held are lost, and expire. An idle client need not be closed. */
    close(): void;
}
export type ClientOptions = {
    /**
     * sent as a bearer token
     */
    token?: string | undefined;
    /**
     * makes reads see all that was written and read with it before
     */
    session?: import("./session.js").Session | undefined;
    /**
     * sends all requests
     */
    fetch?: ((url: string, init: RequestInit) => Promise<Response>) | undefined;
    /**
     * authorities and a client certificate; only in Node
     */
    tls?: (import("./http.js").TLSOptions & Record<string, unknown>) | undefined;
    /**
     * calls at once; further ones wait. By default 100, and in a browser over http 6 for each node
     */
    maxCalls?: number | undefined;
};
import { Bucket } from "./bucket.js";
