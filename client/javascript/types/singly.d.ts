/** @typedef {import('./batch.js').Operation} Operation */
/** @typedef {import('./batch.js').Result} Result */
/**
 * The operations on one key keep their order.
 * @param {import('./caller.js').Caller} caller
 * @param {Operation[]} operations
 * @param {import('./options.js').WriteOptions} options
 */
export function runSingly(caller: import('./caller.js').Caller, operations: Operation[], options: import('./options.js').WriteOptions): Promise<import("./batch.js").Result[]>;
export type Operation = import('./batch.js').Operation;
export type Result = import('./batch.js').Result;
