/**
 * Like JSON.parse, but an integer beyond ±(2^53 − 1) becomes a bigint.
 * @param {string} text
 * @returns {any}
 */
export function parse(text: string): any;
/**
 * Like JSON.stringify, but a bigint becomes a number.
 * @param {unknown} value
 */
export function stringify(value: unknown): string;
export function serializable<T extends {
    fence?: bigint | undefined;
}>(result: T): T;
