"use strict";
/*! Generated from distlock.mjs by hack/lint-clients.sh -update. DO NOT EDIT. */
var __importDefault = (this && this.__importDefault) || function (mod) {
    return (mod && mod.__esModule) ? mod : { "default": mod };
};
Object.defineProperty(exports, "__esModule", { value: true });
exports.NotRecorded = exports.Lost = exports.AlreadyDone = exports.Invalid = exports.Unavailable = exports.Busy = exports.LockError = void 0;
exports.hold = hold;
const node_async_hooks_1 = require("node:async_hooks");
const node_net_1 = __importDefault(require("node:net"));
const promises_1 = require("node:timers/promises");
const node_util_1 = require("node:util");
const sleep = promises_1.setTimeout;
const nextTurn = promises_1.setImmediate;
const POLL = 0.1;
const AGENT_TIMEOUT = 30;
const MAX_SILENCE = 5;
const MIN_PATIENCE = 0.3;
const RELEASED = "the lock was released when its callback ended";
const EXITED_EARLY = "the process has exited before hold returned, so its run-once work might not be recorded\n"
    + "If the work is complete at that point, return from the callback, and call process.exit after await hold(...)";
const IF_UNRELATED = "if this request is unrelated to it, pass within: null";
const SEEMS_NESTED = `an enclosing callback seems to hold the lock, so waiting could deadlock: ${IF_UNRELATED}`;
class LockError extends Error {
    constructor(message, lock = "") {
        super(message);
        this.name = new.target.name;
        this.lock = lock;
    }
}
exports.LockError = LockError;
class Busy extends LockError {
}
exports.Busy = Busy;
class Unavailable extends LockError {
}
exports.Unavailable = Unavailable;
class Invalid extends LockError {
}
exports.Invalid = Invalid;
class AlreadyDone extends LockError {
}
exports.AlreadyDone = AlreadyDone;
class Lost extends LockError {
}
exports.Lost = Lost;
class NotRecorded extends LockError {
}
exports.NotRecorded = NotRecorded;
const innermost = new node_async_hooks_1.AsyncLocalStorage();
const holders = new WeakMap();
const unreleased = new Set();
let warnedAboutReentrant = false;
async function hold(lock, options, work) {
    if (typeof options === "function") {
        if (work !== undefined)
            throw new Invalid("options: must precede the callback: call hold(lock, options, callback)", lock);
        return hold(lock, {}, options);
    }
    if (typeof work !== "function")
        throw new Invalid(`callback: ${typeof work}: must be a function`, lock);
    return runHolding(lock, options, work);
}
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
        for (const outer of enclosing)
            await outer.readLines();
        await holder.check().catch((error) => {
            throw new Unavailable(error.message, lock);
        });
        signal?.throwIfAborted();
        checkEnclosing(lock, enclosing);
        holder.enclosing = enclosing.filter((outer) => !outer.ended);
        holder.watch().catch(() => { });
        const held = { token: holder.token, slot: holder.slot, signal: holder.stop.signal, check: () => holder.check() };
        holders.set(held, holder);
        const result = await innermost.run(holder, work, held);
        rejectLazy(lock, result);
        canceled = Boolean(signal?.aborted);
        await holder.check();
        if (holder.once && canceled)
            throw new NotRecorded("the callback returned after its signal was aborted", lock);
        succeeded = true;
        return result;
    }
    finally {
        signal?.removeEventListener("abort", cancel);
        holder.endedNormally = succeeded && !canceled;
        await holder.release(succeeded, succeeded && holder.once).finally(() => unwatchExit(holder));
    }
}
function rejectLazy(lock, result) {
    if (Object(result)[Symbol.toStringTag] === "AsyncGenerator") {
        throw new Invalid("callback: returned an async generator, whose work would run after the release: iterate it inside the callback, as with for await", lock);
    }
    if (Object(result)[Symbol.toStringTag] === "Generator") {
        throw new Invalid("callback: returned a generator, whose work would run after the release: iterate it inside the callback, as with Array.from", lock);
    }
    const keys = [Reflect.get(Symbol, "observable") ?? "@@observable", "@@observable"];
    if (!keys.some((key) => typeof Object(result)[key] === "function"))
        return;
    throw new Invalid("callback: returned an Observable, whose work would run after the release: return lastValueFrom(observable) instead", lock);
}
function watchExit(holder) {
    if (unreleased.size === 0)
        process.on("exit", failEarlyExit);
    unreleased.add(holder);
}
function unwatchExit(holder) {
    unreleased.delete(holder);
    if (unreleased.size === 0)
        process.off("exit", failEarlyExit);
}
function failEarlyExit(code) {
    if (Number(code) !== 0)
        return;
    for (const holder of unreleased) {
        if (!holder.ended)
            holder.applyLines();
        if (!holder.loss && !holder.once)
            continue;
        const problem = holder.loss ? `the lock was lost: ${holder.loss}` : EXITED_EARLY;
        console.error(`distlock: ${holder.lock}: exiting with code 1 instead of 0: ${problem}`);
        process.exitCode = 1;
    }
}
async function acquire(lock, { within, ...options }, enclosing, signal) {
    if (typeof lock !== "string")
        throw new Invalid(`lock: ${lock}: must be a string`);
    const guessed = within === undefined;
    if (guessed && options.reentrant)
        warnAboutReentrant();
    const canceled = () => signal?.aborted || enclosing.some((outer) => outer.hasFailed());
    let declared = enclosing;
    const wait = options.waitSeconds ?? Infinity;
    const deadline = performance.now() + wait * 1000;
    for (;;) {
        const outer = declared.find((holder) => !holder.ended);
        try {
            return await requestHold(lock, options, { outer, guessed }, canceled);
        }
        catch (error) {
            signal?.throwIfAborted();
            checkEnclosing(lock, enclosing);
            const left = (deadline - performance.now()) / 1000;
            const outlived = error instanceof Lost && outer?.ended;
            const blockedByGuess = error instanceof Busy && guessed && outer && (left > 0 || wait === 0);
            if (!outlived && !blockedByGuess)
                throw error;
            if (blockedByGuess && wait === Infinity)
                throw new Busy(SEEMS_NESTED, lock);
            if (blockedByGuess)
                declared = [];
            if (wait > 0)
                options.waitSeconds = Math.max(Math.ceil(left), 1);
        }
    }
}
function enclosingHolders(lock, within) {
    const outer = within === undefined ? innermost.getStore() : holderOf(within, lock);
    if (!outer)
        return [];
    if (within)
        checkEnclosing(lock, [outer]);
    return [outer, ...outer.enclosing].filter((holder) => !holder.ended);
}
function checkEnclosing(lock, enclosing) {
    const failed = enclosing.find((outer) => outer.hasFailed());
    if (failed)
        throw new Lost(`the enclosing callback of ${failed.lock} has failed, was canceled or has lost its lock: ${IF_UNRELATED}`, lock);
}
function holderOf(within, lock) {
    if (within === null)
        return undefined;
    const holder = holders.get(within);
    if (!holder)
        throw new Invalid(`within: ${(0, node_util_1.inspect)(within, { depth: 0 })}: must be the argument of an enclosing callback, or null`, lock);
    return holder;
}
function warnAboutReentrant() {
    if (warnedAboutReentrant)
        return;
    warnedAboutReentrant = true;
    process.emitWarning("reentrant without within can share the hold of an unrelated request: set within to the enclosing hold, or to null", "DistLockWarning");
}
async function requestHold(lock, options, { outer, guessed }, canceled) {
    const body = JSON.stringify({ ...options, within: outer?.id }, keepMistakes);
    const wait = options.waitSeconds ?? Infinity;
    const patience = (wait > 0 ? wait : 0) + AGENT_TIMEOUT;
    const stream = new Request("POST", "/v1/locks/" + encodeURIComponent(lock).replaceAll(".", "%2E"), patience, body);
    const { status, line } = await stream.response({ canceled });
    if (status === 200)
        return new Holder(lock, Boolean(options.once), stream, line);
    stream.close();
    if (status === 204)
        throw new AlreadyDone(`the work "${options.once}" has already succeeded`, lock);
    if (status <= 0)
        throw new Unavailable(`no response from the agent at ${stream.address}: ${line.error}: ${REMEDY}`, lock);
    if (line.nested && !guessed)
        throw new Invalid(line.error, lock);
    const kinds = { 408: Unavailable, 409: Busy, 410: Lost, 502: Unavailable, 503: Unavailable };
    throw new (kinds[(status)] ?? Invalid)(line.error, lock);
}
function keepMistakes(_name, value) {
    return Number.isNaN(value) ? "NaN" : (value ?? null);
}
class Holder {
    stop = new AbortController();
    ended = false;
    endedNormally = false;
    enclosing = [];
    loss = "";
    silentAt = 0;
    confirming;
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
        if (this.ended)
            throw new Lost(RELEASED, this.lock);
        if (!this.loss)
            return;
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
    extend(line, restore) {
        this.silentAt = performance.now() + Math.min(line.validForSeconds, MAX_SILENCE) * 1000;
        const promised = line.sentAfter.plus(line.validForSeconds);
        const mayExtend = restore || this.deadline.left() > 0;
        if (mayExtend && promised.left() > this.deadline.left())
            this.deadline = promised;
    }
    async confirm() {
        const request = new Request("GET", `/v1/holds/${this.id}`, MIN_PATIENCE);
        const { status, line } = await request.response({ keepWaiting: () => this.agentIsWorking() });
        request.close();
        if (status === 200)
            return this.extend(line, true);
        if (status === DISCONNECTED) {
            await sleep(POLL * 1000);
            if (await this.agentIsWorking())
                return;
        }
        this.loss ||= line.error;
    }
    async agentIsWorking() {
        await this.readLines();
        return !this.loss && performance.now() < this.silentAt;
    }
    async release(succeeded, record) {
        this.ended = true;
        this.stop.abort(new Lost(RELEASED, this.lock));
        try {
            if (this.loss && !succeeded)
                return;
            const request = new Request("DELETE", `/v1/holds/${this.id}${record ? "?done=true" : ""}`, AGENT_TIMEOUT);
            const { status, line } = await request.response();
            request.close();
            if (status === 410)
                this.endedNormally = false;
            if (succeeded && status === 410)
                throw new Lost(`the lock was lost: ${line.error}`, this.lock);
            if (record && status !== 204)
                throw new NotRecorded(`the work might not be recorded: ${line.error}`, this.lock);
        }
        finally {
            this.stream.close();
        }
    }
}
class Time {
    constructor(monotonic = performance.now(), wall = Date.now()) {
        this.monotonic = monotonic;
        this.wall = wall;
    }
    plus(seconds) {
        return new Time(this.monotonic + seconds * 1000, this.wall + seconds * 1000);
    }
    left() {
        return Math.min(this.monotonic - performance.now(), this.wall - Date.now()) / 1000;
    }
}
class Line {
    id = "";
    token = "";
    slot = "";
    validForSeconds = 0;
    lost = "";
    error = "";
    nested = false;
    sentAfter = new Time();
    constructor(fields) {
        Object.assign(this, fields);
    }
}
const DISCONNECTED = 0;
const GAVE_UP = -1;
const REMEDY = "start kubectl distlock agent, or kubectl distlock test-agent for tests, and check DISTLOCK_AGENT";
class Request {
    lines = [];
    status = 0;
    inBody = false;
    failure = "";
    buffer = "";
    emptyAt = new Time();
    wake = () => { };
    constructor(method, path, patience, body = "") {
        const address = process.env.DISTLOCK_AGENT || "127.0.0.1:7717";
        const [, host, port] = /^([^:]*):(\d+)$/.exec(address) ?? [];
        if (!(Number(port) < 65536))
            throw new Invalid(`DISTLOCK_AGENT: "${address}": must be a host and a port, such as 127.0.0.1:7717`);
        const secret = process.env.DISTLOCK_AGENT_SECRET ?? "";
        if (/[\r\n]/.test(secret))
            throw new Invalid("DISTLOCK_AGENT_SECRET: contains a line break: remove it, also for the agent");
        const head = `${method} ${path} HTTP/1.0\r\nHost: localhost\r\nAuthorization: Bearer ${secret}\r\n`;
        this.address = address;
        this.patience = patience;
        this.socket = node_net_1.default.connect(Number(port), host).setEncoding("utf8");
        this.socket.on("data", (text) => this.receive(String(text)));
        this.socket.on("error", (error) => this.fail(error.message));
        this.socket.on("end", () => this.fail("the agent has closed the connection"));
        this.socket.write(`${head}Content-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`);
    }
    receive(text) {
        const complete = (this.buffer + text).split("\n");
        this.buffer = complete.pop() ?? "";
        try {
            for (const line of complete) {
                if (this.inBody)
                    this.lines.push(new Line({ ...JSON.parse(line), sentAfter: this.emptyAt }));
                this.status ||= Number(line.slice(9, 12));
                this.inBody ||= line === "\r";
            }
        }
        catch (error) {
            this.fail(String(error));
        }
        this.wake();
    }
    fail(reason) {
        this.failure ||= reason || "the connection has failed";
        this.wake();
    }
    async poll() {
        const before = new Time();
        await nextTurn();
        await nextTurn();
        if (!this.buffer)
            this.emptyAt = before;
    }
    async response({ canceled, keepWaiting } = {}) {
        const withoutBody = (status, error = "") => ({ status, line: new Line({ error }) });
        for (;;) {
            const mayWait = this.patience > 0 || (await keepWaiting?.());
            await this.poll();
            const line = this.lines.shift();
            if (line)
                return { status: this.status, line };
            if (this.status === 204)
                return withoutBody(204);
            if (this.failure)
                return withoutBody(DISCONNECTED, this.failure);
            if (!mayWait || canceled?.())
                return withoutBody(GAVE_UP, "the agent has not responded in time");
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
