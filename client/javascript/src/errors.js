/**
 * The document in which a node explains a failure (RFC 9457).
 * @typedef {object} Problem
 * @property {number} status
 * @property {string} [type] such as urn:dunlin:problem:quorum-unavailable
 * @property {string} [title]
 * @property {string} [detail]
 * @property {string} [cause] distinguishes problems of one type, such as dropped for start-over
 * @property {string} [parameter] the parameter at fault
 * @property {boolean} [retryable]
 * @property {'none' | 'indeterminate'} [outcome] of the one attempt that the node has seen
 */

/** The base of all errors of this package. A write that fails with any but OutcomeUnknown has had no effect. */
export class DunlinError extends Error {
  /**
   * @param {string} message
   * @param {{problem?: Problem, cause?: unknown}} [details]
   */
  constructor(message, details = {}) {
    const { problem, cause } = details;
    super(message, cause === undefined ? undefined : { cause });
    this.name = new.target.name;
    /** The last answer, if there was one. */
    this.problem = problem;
  }
}

/** The cluster has not served the call in time. The same call may succeed later. */
export class Unavailable extends DunlinError {}

/** A condition does not hold, or an add would pass its min or max. */
export class PreconditionFailed extends DunlinError {}

/** The token is missing or invalid, or its user lacks a right. */
export class Forbidden extends DunlinError {}

/** The key has several values where one was expected. */
export class Siblings extends DunlinError {}

/** Somebody else holds the lock. */
export class Locked extends DunlinError {}

/** The lock may have passed to somebody else. */
export class LockLost extends DunlinError {}

/** The write may have taken effect, or may still do so. To repeat it safely, pass idempotencyKey and since to the same call. */
export class OutcomeUnknown extends DunlinError {
  /**
   * @param {unknown} cause
   * @param {{idempotencyKey?: string, since?: string}} write
   */
  constructor(cause, { idempotencyKey, since }) {
    super(`${messageOf(cause)}; the write may or may not have taken effect`, { cause, problem: problemOf(cause) });
    this.idempotencyKey = idempotencyKey;
    this.since = since;
  }
}

// A minifier renames classes, but not the keys of an object.
const classes = { DunlinError, Unavailable, PreconditionFailed, Forbidden, Siblings, Locked, LockLost, OutcomeUnknown };
for (const [name, type] of Object.entries(classes)) Object.defineProperty(type, 'name', { value: name });

/** @param {unknown} error */
export const messageOf = (error) => (error instanceof Error ? error.message : String(error));

/** @param {unknown} error */
export const problemOf = (error) => (error instanceof DunlinError ? error.problem : undefined);

/**
 * @param {Problem | undefined} problem
 * @param {string} type
 */
export const hasType = (problem, type) => problem?.type === `urn:dunlin:problem:${type}`;

/**
 * Whether a node has only asked for less load. Such a node is sound.
 * @param {Problem} problem
 */
export const isBusy = (problem) => problem.status === 429 || hasType(problem, 'overloaded');

/**
 * Whether the attempt has certainly stored nothing. A proxy names no outcome.
 * @param {Problem} problem
 */
export const isHarmless = (problem) => (problem.outcome ? problem.outcome === 'none' : problem.status < 500);

/**
 * @param {Problem} problem
 * @param {string} url of the node that has answered
 */
export function errorOf(problem, url) {
  const message = `${url}: ${problem.status} ${problem.detail || problem.title || 'without a reason'}`;
  return new (classOf(problem))(message, { problem });
}

/** @param {Problem} problem */
function classOf(problem) {
  if (hasType(problem, 'retry-forgotten')) return DunlinError; // no other node knows more
  if ([401, 403].includes(problem.status)) return Forbidden;
  if (problem.status === 412) return PreconditionFailed;
  return [429, 502, 503, 504].includes(problem.status) || problem.retryable ? Unavailable : DunlinError;
}
