/**
 * @param {import('./caller.js').Caller} caller
 * @param {string} bucket
 * @param {import('./options.js').RangeOptions} options
 * @param {boolean} values
 * @returns {AsyncGenerator<any, void>} entries with values, else keys
 */
export function listRange(caller: import('./caller.js').Caller, bucket: string, options: import('./options.js').RangeOptions, values: boolean): AsyncGenerator<any, void>;
/**
 * @param {import('./caller.js').Caller} caller
 * @param {string} bucket
 * @param {import('./options.js').RangeOptions & import('./options.js').Incomplete} options
 * @returns {Promise<number>}
 */
export function deleteRange(caller: import('./caller.js').Caller, bucket: string, options: import('./options.js').RangeOptions & import('./options.js').Incomplete): Promise<number>;
