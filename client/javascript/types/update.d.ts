/** @typedef {import('./keys.js').Target} Target */
/** @typedef {import('./keys.js').Written} Written */
/** @typedef {import('./values.js').Value} Value */
/** @typedef {import('./values.js').Input} Input */
/** @typedef {import('./options.js').UpdateOptions} UpdateOptions */
/** @typedef {{entry: import('./values.js').Entry, strong: boolean, nodeTime: () => number}} Read */
/**
 * @param {Target} target
 * @param {(siblings: Value[]) => Input | Promise<Input>} merge
 * @param {UpdateOptions} options
 */
export function update(target: Target, merge: (siblings: Value[]) => Input | Promise<Input>, options: UpdateOptions): Promise<import("./keys.js").Written>;
/**
 * Sets the expiry of a key, and reports whether the key has a value.
 * @param {Target} target
 * @param {UpdateOptions} options
 */
export function touch(target: Target, options: UpdateOptions): Promise<boolean>;
export type Target = import('./keys.js').Target;
export type Written = import('./keys.js').Written;
export type Value = import('./values.js').Value;
export type Input = import('./values.js').Input;
export type UpdateOptions = import('./options.js').UpdateOptions;
export type Read = {
    entry: import('./values.js').Entry;
    strong: boolean;
    nodeTime: () => number;
};
