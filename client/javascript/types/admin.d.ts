/**
 * @typedef {object} Properties They have the names and values of the HTTP interface. In a change, null restores a default.
 * @property {'strong' | 'eventual' | null} [consistency]
 * @property {'counter' | 'set' | 'document' | null} [type]
 * @property {'siblings' | 'lww' | null} [conflict]
 * @property {string | null} [ttl] such as 30m
 * @property {string | null} [changes] such as 48h
 * @property {string | number | null} [max_size] such as 20GiB
 * @property {number | null} [n]
 * @property {string | number | null} [r]
 * @property {string | number | null} [w]
 * @property {boolean | null} [sloppy]
 * @property {boolean | null} [session]
 */
/**
 * @param {import('./caller.js').Caller} caller
 * @param {string} bucket
 * @param {import('./call.js').CallOptions} options
 */
export function readProperties(caller: import('./caller.js').Caller, bucket: string, options: import('./call.js').CallOptions): Promise<Properties>;
/**
 * Repeats the change until a node confirms that it is in effect.
 * @param {import('./caller.js').Caller} caller
 * @param {string} bucket
 * @param {Properties} properties
 * @param {import('./call.js').CallOptions} options
 */
export function configure(caller: import('./caller.js').Caller, bucket: string, properties: Properties, { signal, timeoutMs }: import('./call.js').CallOptions): Promise<Properties>;
/**
 * They have the names and values of the HTTP interface. In a change, null restores a default.
 */
export type Properties = {
    consistency?: "strong" | "eventual" | null | undefined;
    type?: "document" | "counter" | "set" | null | undefined;
    conflict?: "siblings" | "lww" | null | undefined;
    /**
     * such as 30m
     */
    ttl?: string | null | undefined;
    /**
     * such as 48h
     */
    changes?: string | null | undefined;
    /**
     * such as 20GiB
     */
    max_size?: string | number | null | undefined;
    n?: number | null | undefined;
    r?: string | number | null | undefined;
    w?: string | number | null | undefined;
    sloppy?: boolean | null | undefined;
    session?: boolean | null | undefined;
};
