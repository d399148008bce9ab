/**
 * @typedef {object} LockOptions
 * @property {number} [ttlMs] how long the lock outlives a holder that has crashed: at least 1 s, by default 30 s
 * @property {string} [holder] the name that others see
 * @property {boolean} [wait] false: throw Locked if the lock is held. It is no duration: timeoutMs limits the wait
 * @property {number} [timeoutMs] bounds the taking, which includes the wait. If no node answers, the clean-up takes up to 5 s more
 * @property {AbortSignal} [signal] ends the taking, and aborts the signal of the work
 */
/**
 * @typedef {object} Lock
 * @property {bigint} fence higher than that of every earlier holder. What the lock protects must refuse lower fences than it has seen
 * @property {AbortSignal} signal aborts with LockLost, at the latest a tenth of the ttl before anybody else can take the lock
 */
/**
 * @template T
 * @param {import('./keys.js').Target} target
 * @param {(lock: Lock) => T | Promise<T>} work
 * @param {LockOptions} options
 */
export function withLock<T>(target: import('./keys.js').Target, work: (lock: Lock) => T | Promise<T>, { ttlMs, holder, wait, timeoutMs, signal }: LockOptions): Promise<T>;
export type LockOptions = {
    /**
     * how long the lock outlives a holder that has crashed: at least 1 s, by default 30 s
     */
    ttlMs?: number | undefined;
    /**
     * the name that others see
     */
    holder?: string | undefined;
    /**
     * false: throw Locked if the lock is held. It is no duration: timeoutMs limits the wait
     */
    wait?: boolean | undefined;
    /**
     * bounds the taking, which includes the wait. If no node answers, the clean-up takes up to 5 s more
     */
    timeoutMs?: number | undefined;
    /**
     * ends the taking, and aborts the signal of the work
     */
    signal?: AbortSignal | undefined;
};
export type Lock = {
    /**
     * higher than that of every earlier holder. What the lock protects must refuse lower fences than it has seen
     */
    fence: bigint;
    /**
     * aborts with LockLost, at the latest a tenth of the ttl before anybody else can take the lock
     */
    signal: AbortSignal;
};
