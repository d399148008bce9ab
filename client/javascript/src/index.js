export { Dunlin } from './client.js';
export { Bucket } from './bucket.js';
export { stringify } from './json.js';
export { Session } from './session.js';
export { Entry, Value } from './values.js';
export { DunlinError, Forbidden, LockLost, Locked, OutcomeUnknown, PreconditionFailed, Siblings, Unavailable } from './errors.js';

/** @typedef {import('./client.js').ClientOptions} ClientOptions */
/** @typedef {import('./call.js').CallOptions} CallOptions */
/** @typedef {import('./options.js').ReadOptions} ReadOptions */
/** @typedef {import('./options.js').WriteOptions} WriteOptions */
/** @typedef {import('./options.js').PutOptions} PutOptions */
/** @typedef {import('./options.js').RangeOptions} RangeOptions */
/** @typedef {import('./options.js').GetOptions} GetOptions */
/** @typedef {import('./options.js').UpdateOptions} UpdateOptions */
/** @typedef {import('./options.js').ChangeOptions} ChangeOptions */
/** @typedef {import('./options.js').AddOptions} AddOptions */
/** @typedef {import('./options.js').BucketOptions} BucketOptions */
/** @typedef {import('./admin.js').Properties} Properties */
/** @typedef {import('./values.js').Key} Key */
/** @typedef {import('./values.js').Input} Input */
/** @typedef {import('./keys.js').Written} Written */
/** @typedef {import('./batch.js').Operation} Operation */
/** @typedef {import('./batch.js').Result} Result */
/** @typedef {import('./follow.js').Page} Page */
/** @typedef {import('./lock.js').Lock} Lock */
/** @typedef {import('./lock.js').LockOptions} LockOptions */
