/**
 * @param {Problem} problem
 * @param {string} url of the node that has answered
 */
export function errorOf(problem: Problem, url: string): DunlinError;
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
    constructor(message: string, details?: {
        problem?: Problem | undefined;
        cause?: unknown;
    } | undefined);
    /** The last answer, if there was one. */
    problem: Problem | undefined;
}
/** The cluster has not served the call in time. The same call may succeed later. */
export class Unavailable extends DunlinError {
}
/** A condition does not hold, or an add would pass its min or max. */
export class PreconditionFailed extends DunlinError {
}
/** The token is missing or invalid, or its user lacks a right. */
export class Forbidden extends DunlinError {
}
/** The key has several values where one was expected. */
export class Siblings extends DunlinError {
}
/** Somebody else holds the lock. */
export class Locked extends DunlinError {
}
/** The lock may have passed to somebody else. */
export class LockLost extends DunlinError {
}
/** The write may have taken effect, or may still do so. To repeat it safely, pass idempotencyKey and since to the same call. */
export class OutcomeUnknown extends DunlinError {
    /**
     * @param {unknown} cause
     * @param {{idempotencyKey?: string, since?: string}} write
     */
    constructor(cause: unknown, { idempotencyKey, since }: {
        idempotencyKey?: string;
        since?: string;
    });
    idempotencyKey: string | undefined;
    since: string | undefined;
}
export function messageOf(error: unknown): string;
export function problemOf(error: unknown): Problem | undefined;
export function hasType(problem: Problem | undefined, type: string): boolean;
export function isBusy(problem: Problem): boolean;
export function isHarmless(problem: Problem): boolean;
/**
 * The document in which a node explains a failure (RFC 9457).
 */
export type Problem = {
    status: number;
    /**
     * such as urn:dunlin:problem:quorum-unavailable
     */
    type?: string | undefined;
    title?: string | undefined;
    detail?: string | undefined;
    /**
     * distinguishes problems of one type, such as dropped for start-over
     */
    cause?: string | undefined;
    /**
     * the parameter at fault
     */
    parameter?: string | undefined;
    retryable?: boolean | undefined;
    /**
     * of the one attempt that the node has seen
     */
    outcome?: "none" | "indeterminate" | undefined;
};
