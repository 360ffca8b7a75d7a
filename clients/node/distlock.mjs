// Holds DistLocks through `kubectl distlock agent`. See docs/services/node.md in the DistLock repository.
//
//   await distlock.hold("orders", { key: orderId, waitSeconds: 30 }, ({ token, signal }) => charge(orderId, token, signal));
//
// The agent keeps the lock for as long as one connection stays open, so only the end of the callback closes it.
import { AsyncLocalStorage } from "node:async_hooks";
import net from "node:net";
import { setImmediate, setTimeout } from "node:timers/promises";
import { inspect } from "node:util";

// A test's mock timers replace the module's exports, which the CommonJS form would otherwise read at each call.
const sleep = setTimeout;
const nextTurn = setImmediate;

// All durations are in seconds.
const POLL = 0.1; // how often a connection is read
const AGENT_TIMEOUT = 30; // how long the agent can take to respond, beyond the requested wait
const MAX_SILENCE = 5; // a working agent sends a line at least every three seconds
const MIN_PATIENCE = 0.3; // for a confirmation; the next holder starts at least 0.6 seconds after the deadline

const RELEASED = "the lock was released when its callback ended";
const EXITED_EARLY = "the process has exited before hold returned, so its run-once work might not be recorded\n"
  + "If the work is complete at that point, return from the callback, and call process.exit after await hold(...)";
const IF_UNRELATED = "if this request is unrelated to it, pass within: null";
const SEEMS_NESTED = `an enclosing callback seems to hold the lock, so waiting could deadlock: ${IF_UNRELATED}`;

/** The base of all errors. */
export class LockError extends Error {
  /** @param {string} message */
  constructor(message, lock = "") {
    super(message);
    this.name = new.target.name;
    /** The requested name, which tells a nested request's error apart. */
    this.lock = lock;
  }
}
/** The lock is held, possibly by another callback of this process. The callback has not run. */
export class Busy extends LockError {}
/** The agent or the cluster is unavailable or overloaded. The callback has not run. */
export class Unavailable extends LockError {}
/**
 * The request is invalid or not permitted, the lock does not exist, or the caller's own hold blocks the request. The
 * callback has not run, unless the error is that it has returned an Observable or a generator.
 */
export class Invalid extends LockError {}
/** The work named by `once` has already succeeded. The callback has not run. */
export class AlreadyDone extends LockError {}
/**
 * The hold has ended early, so another holder might have overlapped the callback. A nested request also fails with it,
 * without running its callback, if an enclosing callback does not succeed.
 */
export class Lost extends LockError {}
/** The callback has succeeded, but its `once` record is not known to be stored, so the work can run again. */
export class NotRecorded extends LockError {}

/**
 * @typedef {object} Options The options of the agent's API, and a signal.
 * @property {number} [waitSeconds] The default is to wait indefinitely.
 * @property {number} [leaseSeconds]
 * @property {number} [aheadSeconds]
 * @property {"Exclusive" | "Shared"} [mode]
 * @property {number} [permits]
 * @property {string} [key]
 * @property {readonly string[]} [keys] Several keys of one parent, instead of `key`. They are acquired all or none.
 * @property {string} [once]
 * @property {boolean} [reentrant] Shares the enclosing hold. Use it together with `within`.
 * @property {Hold | null} [within] The enclosing hold, or null if there is none. The default is a guess from the
 * asynchronous context, which an unrelated request can inherit through a shared queue or emitter.
 * @property {string} [reason]
 * @property {string} [link]
 * @property {AbortSignal} [signal] Ends the wait, or asks the callback to stop. It never releases a lock in use.
 */

/**
 * @typedef {object} Hold One acquisition of a lock.
 * @property {bigint} token The fencing token. Send it with every write.
 * @property {string} slot The comma-separated slots, if the lock has any.
 * @property {AbortSignal} signal Aborted after a loss, when the callback has settled, or with the caller's signal. A
 * blocked event loop delays it.
 * @property {() => Promise<void>} check Rejects with Lost unless the lock is still held. Past the deadline, it waits
 * for the agent's confirmation.
 */

/** @type {AsyncLocalStorage<Holder>} */
const innermost = new AsyncLocalStorage();
/** @type {WeakMap<Hold, Holder>} */
const holders = new WeakMap();
/** @type {Set<Holder>} */
const unreleased = new Set();
let warnedAboutReentrant = false;

/**
 * Holds a lock with the default options.
 * @template T
 * @overload
 * @param {string} lock
 * @param {(hold: Hold) => T | PromiseLike<T>} work
 * @returns {Promise<T>}
 */
/**
 * Holds a lock, or several comma-separated ones, until the callback has settled, and returns its result.
 * @template T
 * @overload
 * @param {string} lock
 * @param {Options} options
 * @param {(hold: Hold) => T | PromiseLike<T>} work
 * @returns {Promise<T>}
 */
/**
 * @template T
 * @param {string} lock
 * @param {Options | ((hold: Hold) => T | PromiseLike<T>)} options
 * @param {(hold: Hold) => T | PromiseLike<T>} [work]
 * @returns {Promise<T>}
 */
export async function hold(lock, options, work) {
  if (typeof options === "function") {
    if (work !== undefined) throw new Invalid("options: must precede the callback: call hold(lock, options, callback)", lock);
    return hold(lock, {}, options);
  }
  if (typeof work !== "function") throw new Invalid(`callback: ${typeof work}: must be a function`, lock);
  return runHolding(lock, options, work);
}

/** @type {<T>(lock: string, options: Options, work: (hold: Hold) => T | PromiseLike<T>) => Promise<T>} */
async function runHolding(lock, { signal, ...options }, work) {
  signal?.throwIfAborted();
  const enclosing = enclosingHolders(lock, options.within);
  const holder = await acquire(lock, options, enclosing, signal);
  const cancel = () => holder.stop.abort(signal?.reason);
  signal?.addEventListener("abort", cancel);
  let succeeded = false;
  let canceled = false;
  watchExit(holder);
  try {
    for (const outer of enclosing) await outer.readLines(); // a loss might have arrived together with the grant
    await holder.check().catch((error) => { // the process might have been paused since the grant
      throw new Unavailable(error.message, lock);
    });
    signal?.throwIfAborted();
    checkEnclosing(lock, enclosing);
    holder.enclosing = enclosing.filter((outer) => !outer.ended);
    holder.watch().catch(() => {}); // the signal reports the loss
    const held = { token: holder.token, slot: holder.slot, signal: holder.stop.signal, check: () => holder.check() };
    holders.set(held, holder);
    const result = await innermost.run(holder, work, held);
    rejectLazy(lock, result);
    canceled = Boolean(signal?.aborted);
    await holder.check();
    if (holder.once && canceled) throw new NotRecorded("the callback returned after its signal was aborted", lock);
    succeeded = true;
    return result;
  } finally {
    signal?.removeEventListener("abort", cancel);
    holder.endedNormally = succeeded && !canceled;
    await holder.release(succeeded, succeeded && holder.once).finally(() => unwatchExit(holder));
  }
}

/**
 * An Observable starts its work when it is subscribed to, which would be after the release. Other objects have a method
 * `subscribe` too, so only the interoperability key counts. A generator starts when it is iterated. Other
 * iterables, such as streams, can have the results of work that is done.
 * @param {string} lock @param {unknown} result
 */
function rejectLazy(lock, result) {
  if (Object(result)[Symbol.toStringTag] === "AsyncGenerator") {
    throw new Invalid("callback: returned an async generator, whose work would run after the release: iterate it inside the callback, as with for await", lock);
  }
  if (Object(result)[Symbol.toStringTag] === "Generator") {
    throw new Invalid("callback: returned a generator, whose work would run after the release: iterate it inside the callback, as with Array.from", lock);
  }
  const keys = [Reflect.get(Symbol, "observable") ?? "@@observable", "@@observable"];
  if (!keys.some((key) => typeof Object(result)[key] === "function")) return;
  throw new Invalid("callback: returned an Observable, whose work would run after the release: return lastValueFrom(observable) instead", lock);
}

/** @param {Holder} holder */
function watchExit(holder) {
  if (unreleased.size === 0) process.on("exit", failEarlyExit);
  unreleased.add(holder);
}

/** @param {Holder} holder */
function unwatchExit(holder) {
  unreleased.delete(holder);
  if (unreleased.size === 0) process.off("exit", failEarlyExit);
}

/**
 * process.exit skips the end of a callback, which would report a loss or record the work.
 * @param {number} code
 */
function failEarlyExit(code) {
  if (Number(code) !== 0) return;
  for (const holder of unreleased) {
    if (!holder.ended) holder.applyLines();
    if (!holder.loss && !holder.once) continue;
    const problem = holder.loss ? `the lock was lost: ${holder.loss}` : EXITED_EARLY;
    console.error(`distlock: ${holder.lock}: exiting with code 1 instead of 0: ${problem}`);
    process.exitCode = 1;
  }
}

/**
 * Repeats a request that the agent has ended only because of an enclosing hold.
 * @type {(lock: string, options: Options, enclosing: Holder[], signal?: AbortSignal) => Promise<Holder>}
 */
async function acquire(lock, { within, ...options }, enclosing, signal) {
  if (typeof lock !== "string") throw new Invalid(`lock: ${lock}: must be a string`);
  const guessed = within === undefined;
  if (guessed && options.reentrant) warnAboutReentrant();
  const canceled = () => signal?.aborted || enclosing.some((outer) => outer.hasFailed());
  let declared = enclosing; // to the agent, which rejects a request that they block
  const wait = options.waitSeconds ?? Infinity;
  const deadline = performance.now() + wait * 1000;
  for (;;) {
    const outer = declared.find((holder) => !holder.ended);
    try {
      return await requestHold(lock, options, { outer, guessed }, canceled);
    } catch (error) {
      signal?.throwIfAborted();
      checkEnclosing(lock, enclosing);
      const left = (deadline - performance.now()) / 1000;
      const outlived = error instanceof Lost && outer?.ended;
      const blockedByGuess = error instanceof Busy && guessed && outer && (left > 0 || wait === 0);
      if (!outlived && !blockedByGuess) throw error;
      if (blockedByGuess && wait === Infinity) throw new Busy(SEEMS_NESTED, lock);
      if (blockedByGuess) declared = [];
      if (wait > 0) options.waitSeconds = Math.max(Math.ceil(left), 1);
    }
  }
}

/**
 * Returns the holders whose callbacks are running around a new request, innermost first.
 * @param {string} lock @param {Hold | null} [within]
 */
function enclosingHolders(lock, within) {
  const outer = within === undefined ? innermost.getStore() : holderOf(within, lock);
  if (!outer) return [];
  if (within) checkEnclosing(lock, [outer]);
  return [outer, ...outer.enclosing].filter((holder) => !holder.ended);
}

/**
 * A nested request outlives only a callback that has succeeded.
 * @param {string} lock @param {Holder[]} enclosing
 */
function checkEnclosing(lock, enclosing) {
  const failed = enclosing.find((outer) => outer.hasFailed());
  if (failed) throw new Lost(`the enclosing callback of ${failed.lock} has failed, was canceled or has lost its lock: ${IF_UNRELATED}`, lock);
}

/** @param {Hold | null} within @param {string} lock */
function holderOf(within, lock) {
  if (within === null) return undefined;
  const holder = holders.get(within);
  if (!holder) throw new Invalid(`within: ${inspect(within, { depth: 0 })}: must be the argument of an enclosing callback, or null`, lock);
  return holder;
}

function warnAboutReentrant() {
  if (warnedAboutReentrant) return;
  warnedAboutReentrant = true;
  process.emitWarning("reentrant without within can share the hold of an unrelated request: set within to the enclosing hold, or to null", "DistLockWarning");
}

/** @type {(lock: string, options: Options, nesting: { outer?: Holder, guessed: boolean }, canceled: () => boolean) => Promise<Holder>} */
async function requestHold(lock, options, { outer, guessed }, canceled) {
  const body = JSON.stringify({ ...options, within: outer?.id }, keepMistakes);
  const wait = options.waitSeconds ?? Infinity;
  const patience = (wait > 0 ? wait : 0) + AGENT_TIMEOUT;
  const stream = new Request("POST", "/v1/locks/" + encodeURIComponent(lock).replaceAll(".", "%2E"), patience, body);
  const { status, line } = await stream.response({ canceled });
  if (status === 200) return new Holder(lock, Boolean(options.once), stream, line);
  stream.close();
  if (status === 204) throw new AlreadyDone(`the work "${options.once}" has already succeeded`, lock);
  if (status <= 0) throw new Unavailable(`no response from the agent at ${stream.address}: ${line.error}: ${REMEDY}`, lock);
  if (line.nested && !guessed) throw new Invalid(line.error, lock); // on Busy, the caller might skip its work every time
  const kinds = { 408: Unavailable, 409: Busy, 410: Lost, 502: Unavailable, 503: Unavailable };
  throw new (kinds[/** @type {keyof kinds} */ (status)] ?? Invalid)(line.error, lock);
}

/**
 * Lets the agent reject what JSON would drop: an undefined key would request the parent, and NaN would select a default.
 * @param {string} _name @param {unknown} value
 */
function keepMistakes(_name, value) {
  return Number.isNaN(value) ? "NaN" : (value ?? null);
}

/** Tracks whether a lock is still held. */
class Holder {
  stop = new AbortController();
  ended = false;
  endedNormally = false; // without an error, a cancellation or a loss
  /** @type {Holder[]} */
  enclosing = [];
  loss = "";
  silentAt = 0; // as performance.now()
  /** @type {Promise<void> | undefined} */
  confirming;

  /** @param {string} lock @param {boolean} once @param {Request} stream @param {Line} first */
  constructor(lock, once, stream, first) {
    this.lock = lock;
    this.once = once;
    this.stream = stream;
    this.id = first.id;
    this.token = BigInt(first.token);
    this.slot = first.slot;
    this.deadline = first.sentAfter;
    this.extend(first, true);
  }

  hasFailed() {
    return this.ended ? !this.endedNormally : Boolean(this.loss);
  }

  async check() {
    await this.readLines();
    while (!this.ended && !this.loss && this.deadline.left() <= 0) {
      this.confirming ??= this.confirm().finally(() => (this.confirming = undefined));
      await this.confirming;
      await this.readLines();
    }
    if (this.ended) throw new Lost(RELEASED, this.lock);
    if (!this.loss) return;
    const error = new Lost(`the lock was lost: ${this.loss}`, this.lock);
    this.stop.abort(error);
    throw error;
  }

  async watch() {
    for (;;) {
      await sleep(POLL * 1000);
      await this.check();
    }
  }

  async readLines() {
    await this.stream.poll();
    this.applyLines();
  }

  applyLines() {
    for (const line of this.stream.lines.splice(0)) {
      this.loss ||= line.lost;
      this.extend(line, false);
    }
    this.loss ||= this.stream.failure;
  }

  /** @param {Line} line @param {boolean} restore */
  extend(line, restore) {
    this.silentAt = performance.now() + Math.min(line.validForSeconds, MAX_SILENCE) * 1000;
    const promised = line.sentAfter.plus(line.validForSeconds);
    const mayExtend = restore || this.deadline.left() > 0;
    if (mayExtend && promised.left() > this.deadline.left()) this.deadline = promised;
  }

  /** Asks the agent. A silent agent gets little time, so that the loss is reported before a successor starts. */
  async confirm() {
    const request = new Request("GET", `/v1/holds/${this.id}`, MIN_PATIENCE);
    const { status, line } = await request.response({ keepWaiting: () => this.agentIsWorking() });
    request.close();
    if (status === 200) return this.extend(line, true);
    if (status === DISCONNECTED) { // the agent drops a connection if the event loop blocks before the request is sent
      await sleep(POLL * 1000);
      if (await this.agentIsWorking()) return;
    }
    this.loss ||= line.error;
  }

  async agentIsWorking() {
    await this.readLines();
    return !this.loss && performance.now() < this.silentAt;
  }

  /** @param {boolean} succeeded @param {boolean} record */
  async release(succeeded, record) {
    this.ended = true;
    this.stop.abort(new Lost(RELEASED, this.lock)); // tasks can still be running, as after a failure in Promise.all
    try {
      if (this.loss && !succeeded) return; // the agent might not respond, and closing the stream is enough
      const request = new Request("DELETE", `/v1/holds/${this.id}${record ? "?done=true" : ""}`, AGENT_TIMEOUT);
      const { status, line } = await request.response();
      request.close();
      if (status === 410) this.endedNormally = false;
      if (succeeded && status === 410) throw new Lost(`the lock was lost: ${line.error}`, this.lock);
      if (record && status !== 204) throw new NotRecorded(`the work might not be recorded: ${line.error}`, this.lock);
    } finally {
      this.stream.close();
    }
  }
}

/** A time on two clocks, because the monotonic one stops during a suspend and the wall clock can be set back. */
class Time {
  constructor(monotonic = performance.now(), wall = Date.now()) {
    this.monotonic = monotonic;
    this.wall = wall;
  }

  /** @param {number} seconds */
  plus(seconds) {
    return new Time(this.monotonic + seconds * 1000, this.wall + seconds * 1000);
  }

  left() {
    return Math.min(this.monotonic - performance.now(), this.wall - Date.now()) / 1000;
  }
}

/** A line from the agent. Each kind of line sets only some fields. */
class Line {
  id = "";
  token = "";
  slot = "";
  validForSeconds = 0;
  lost = "";
  error = "";
  nested = false;
  sentAfter = new Time();

  /** @param {Partial<Line>} fields */
  constructor(fields) {
    Object.assign(this, fields);
  }
}

// The statuses of a request without a response.
const DISCONNECTED = 0;
const GAVE_UP = -1;

const REMEDY = "start kubectl distlock agent, or kubectl distlock test-agent for tests, and check DISTLOCK_AGENT";

/** An HTTP/1.0 request. An HTTP library would hide when a line arrived, and might use a proxy or a timeout. */
class Request {
  /** @type {Line[]} */
  lines = [];
  status = 0;
  inBody = false;
  failure = "";
  buffer = "";
  emptyAt = new Time(); // every line that has not been received was sent after this time
  wake = () => {};

  /** @param {string} method @param {string} path @param {number} patience */
  constructor(method, path, patience, body = "") {
    const address = process.env.DISTLOCK_AGENT || "127.0.0.1:7717";
    const [, host, port] = /^([^:]*):(\d+)$/.exec(address) ?? [];
    if (!(Number(port) < 65536)) throw new Invalid(`DISTLOCK_AGENT: "${address}": must be a host and a port, such as 127.0.0.1:7717`);
    const secret = process.env.DISTLOCK_AGENT_SECRET ?? "";
    if (/[\r\n]/.test(secret)) throw new Invalid("DISTLOCK_AGENT_SECRET: contains a line break: remove it, also for the agent");
    const head = `${method} ${path} HTTP/1.0\r\nHost: localhost\r\nAuthorization: Bearer ${secret}\r\n`;
    this.address = address;
    this.patience = patience; // counts down only while waiting, so a blocked event loop does not use it up
    this.socket = net.connect(Number(port), host).setEncoding("utf8");
    this.socket.on("data", (text) => this.receive(String(text)));
    this.socket.on("error", (error) => this.fail(error.message));
    this.socket.on("end", () => this.fail("the agent has closed the connection"));
    this.socket.write(`${head}Content-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`);
  }

  /** @param {string} text */
  receive(text) {
    const complete = (this.buffer + text).split("\n");
    this.buffer = complete.pop() ?? "";
    try {
      for (const line of complete) {
        if (this.inBody) this.lines.push(new Line({ ...JSON.parse(line), sentAfter: this.emptyAt }));
        this.status ||= Number(line.slice(9, 12));
        this.inBody ||= line === "\r";
      }
    } catch (error) {
      this.fail(String(error));
    }
    this.wake();
  }

  /** @param {string} reason */
  fail(reason) {
    this.failure ||= reason || "the connection has failed";
    this.wake();
  }

  /** Lets the event loop deliver everything that has arrived. It reads its sockets between two immediates. */
  async poll() {
    const before = new Time();
    await nextTurn();
    await nextTurn();
    if (!this.buffer) this.emptyAt = before;
  }

  /**
   * Waits for the status and the first line of the body. `keepWaiting` can extend the patience.
   * @param {{ canceled?: () => boolean, keepWaiting?: () => Promise<boolean> }} options
   */
  async response({ canceled, keepWaiting } = {}) {
    const withoutBody = (/** @type {number} */ status, error = "") => ({ status, line: new Line({ error }) });
    for (;;) {
      const mayWait = this.patience > 0 || (await keepWaiting?.());
      await this.poll();
      const line = this.lines.shift();
      if (line) return { status: this.status, line };
      if (this.status === 204) return withoutBody(204);
      if (this.failure) return withoutBody(DISCONNECTED, this.failure);
      if (!mayWait || canceled?.()) return withoutBody(GAVE_UP, "the agent has not responded in time");
      this.patience -= POLL;
      await new Promise((resolve) => {
        this.wake = () => resolve(undefined);
        void sleep(POLL * 1000, undefined, { ref: false }).then(resolve);
      });
    }
  }

  close() {
    this.socket.destroy();
  }
}
