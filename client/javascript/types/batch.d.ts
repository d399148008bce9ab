/**
 * @typedef {{op: 'put', value: import('./values.js').Input}
 *   | {op: 'delete'}
 *   | {op: 'add', n: number | bigint, min?: number, max?: number}
 *   | {op: 'changeSet', add?: string[], remove?: string[]}
 *   | {op: 'patch', patch: object}} Change
 */
/**
 * An operation does what the method of Bucket with its name does.
 * @typedef {(Change | {op: 'get'}) & import('./options.js').Content
 *   & {bucket: string, key: import('./values.js').Key, context?: string, ifAbsent?: boolean, idempotencyKey?: string}
 *   & {keepTtl?: boolean}} Operation
 */
/**
 * @typedef {object} Result
 * @property {import('./errors.js').DunlinError} [error] if the operation has failed
 * @property {Entry | null} [entry] of a get
 * @property {import('./keys.js').Written} [written] of a write
 * @property {number} [count] of an add
 */
/**
 * @param {import('./caller.js').Caller} caller
 * @param {Operation[]} operations
 * @param {import('./options.js').WriteOptions} options
 * @returns {Promise<Result[]>}
 */
export function runBatch(caller: import('./caller.js').Caller, operations: Operation[], options: import('./options.js').WriteOptions): Promise<Result[]>;
export type Change = {
    op: 'put';
    value: import('./values.js').Input;
} | {
    op: 'delete';
} | {
    op: 'add';
    n: number | bigint;
    min?: number;
    max?: number;
} | {
    op: 'changeSet';
    add?: string[];
    remove?: string[];
} | {
    op: 'patch';
    patch: object;
};
/**
 * An operation does what the method of Bucket with its name does.
 */
export type Operation = (Change | {
    op: 'get';
}) & import('./options.js').Content & {
    bucket: string;
    key: import('./values.js').Key;
    context?: string;
    ifAbsent?: boolean;
    idempotencyKey?: string;
} & {
    keepTtl?: boolean;
};
export type Result = {
    /**
     * if the operation has failed
     */
    error?: import("./errors.js").DunlinError | undefined;
    /**
     * of a get
     */
    entry?: Entry | null | undefined;
    /**
     * of a write
     */
    written?: import("./keys.js").Written | undefined;
    /**
     * of an add
     */
    count?: number | undefined;
};
import { Entry } from "./values.js";
