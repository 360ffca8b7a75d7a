/**
 * Holds a lock with the default options.
 * @template T
 * @overload
 * @param {string} lock
 * @param {(hold: Hold) => T | PromiseLike<T>} work
 * @returns {Promise<T>}
 */
export function hold<T>(lock: string, work: (hold: Hold) => T | PromiseLike<T>): Promise<T>;
/**
 * Holds a lock, or several comma-separated ones, until the callback has settled, and returns its result.
 * @template T
 * @overload
 * @param {string} lock
 * @param {Options} options
 * @param {(hold: Hold) => T | PromiseLike<T>} work
 * @returns {Promise<T>}
 */
export function hold<T>(lock: string, options: Options, work: (hold: Hold) => T | PromiseLike<T>): Promise<T>;
/** The base of all errors. */
export class LockError extends Error {
    /** @param {string} message */
    constructor(message: string, lock?: string);
    /** The requested name, which tells a nested request's error apart. */
    lock: string;
}
/** The lock is held, possibly by another callback of this process. The callback has not run. */
export class Busy extends LockError {
}
/** The agent or the cluster is unavailable or overloaded. The callback has not run. */
export class Unavailable extends LockError {
}
/**
 * The request is invalid or not permitted, the lock does not exist, or the caller's own hold blocks the request. The
 * callback has not run, unless the error is that it has returned an Observable or a generator.
 */
export class Invalid extends LockError {
}
/** The work named by `once` has already succeeded. The callback has not run. */
export class AlreadyDone extends LockError {
}
/**
 * The hold has ended early, so another holder might have overlapped the callback. A nested request also fails with it,
 * without running its callback, if an enclosing callback does not succeed.
 */
export class Lost extends LockError {
}
/** The callback has succeeded, but its `once` record is not known to be stored, so the work can run again. */
export class NotRecorded extends LockError {
}
/**
 * The options of the agent's API, and a signal.
 */
export type Options = {
    /**
     * The default is to wait indefinitely.
     */
    waitSeconds?: number | undefined;
    leaseSeconds?: number | undefined;
    aheadSeconds?: number | undefined;
    mode?: "Exclusive" | "Shared" | undefined;
    permits?: number | undefined;
    key?: string | undefined;
    /**
     * Several keys of one parent, instead of `key`. They are acquired all or none.
     */
    keys?: readonly string[] | undefined;
    once?: string | undefined;
    /**
     * Shares the enclosing hold. Use it together with `within`.
     */
    reentrant?: boolean | undefined;
    /**
     * The enclosing hold, or null if there is none. The default is a guess from the
     * asynchronous context, which an unrelated request can inherit through a shared queue or emitter.
     */
    within?: Hold | null | undefined;
    reason?: string | undefined;
    link?: string | undefined;
    /**
     * Ends the wait, or asks the callback to stop. It never releases a lock in use.
     */
    signal?: AbortSignal | undefined;
};
/**
 * One acquisition of a lock.
 */
export type Hold = {
    /**
     * The fencing token. Send it with every write.
     */
    token: bigint;
    /**
     * The comma-separated slots, if the lock has any.
     */
    slot: string;
    /**
     * Aborted after a loss, when the callback has settled, or with the caller's signal. A
     * blocked event loop delays it.
     */
    signal: AbortSignal;
    /**
     * Rejects with Lost unless the lock is still held. Past the deadline, it waits
     * for the agent's confirmation.
     */
    check: () => Promise<void>;
};
