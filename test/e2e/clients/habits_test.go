package clients

import (
	"strings"
	"testing"
)

const (
	pythonPrelude = `
import asyncio, contextlib, contextvars, gc, os, threading, time, uuid, warnings, distlock
warnings.filterwarnings("ignore", ".*use of fork", DeprecationWarning)  # from Python 3.12, because a hold has a thread
def outcome(lock, **options):
    try:
        with distlock.hold(lock, **options):
            return "ran"
    except distlock.Error as error:
        return type(error).__name__`
	nodePrelude = `
import { AsyncLocalStorage } from "node:async_hooks";
import * as distlock from "../../../clients/node/distlock.mjs";`
)

// Common habits of a language neither let work run unnoticed without the lock, nor cause a misleading error.
// The scripts of the Java cases are in testdata/Habits.java.
//
//nolint:dupword // the programs and their output repeat words
func TestClients_LanguageHabits(t *testing.T) {
	classes, compile := javaClasses(t, "testdata/Habits.java", "testdata/reactive/Publisher.java", "testdata/reactive/SingleSource.java", "testdata/reactive/Uni.java")
	for _, c := range []struct{ name, program, script, want string }{
		{name: "DecoratedCoroutine", program: "python3", want: "rejected", script: `
try:
    @distlock.hold("ledger")
    async def work():
        print("ran after the release")
    asyncio.run(work())
except TypeError:
    print("rejected")`},
		{name: "DiscardedContextManager", program: "python3", want: "held", script: `
hold = contextlib.ExitStack().enter_context(distlock.hold("ledger"))
gc.collect()
hold.check()
print("held")`},
		{name: "ReusedContextManager", program: "python3", want: "rejected", script: `
ledger = distlock.hold("ledger", reentrant=True)
with ledger as hold:
    try:
        with ledger:
            pass
    except distlock.Invalid:
        hold.check()
        print("rejected")`},
		{name: "NumbersAndKeys", program: "python3", want: "Invalid\nInvalid\nwait: 0.5\nkey: true", script: `
for key in [4711, uuid.uuid4()]:
    with distlock.hold("ledger", key=key, wait=30.0, lease=60.0):
        print(outcome("ledger", key=str(key)))
for mistake in [{"wait": 0.5}, {"key": True}]:
    try:
        distlock.hold("ledger", **mistake).__enter__()
    except distlock.Invalid as error:
        print(str(error).split(": must")[0])`},
		{name: "Keys", program: "python3", want: "Invalid Invalid Invalid ran\n" + strings.Repeat("Invalid\n", 7), script: `
account = uuid.uuid4()
with distlock.hold("ledger", keys=(4711, account, "Acct_1")):
    print(*(outcome("ledger", key=key) for key in ["4711", str(account), "Acct_1", "acct_1"]))
for mistake in ["ab", {"a"}, None, [], ["a", None], ["a", True], ["a", 1.5]]:
    print(outcome("ledger", keys=mistake))`},
		{name: "KeysOfOtherTask", program: "python3", want: "Busy Busy ran\nBusy\nInvalid\nran", script: `
warnings.simplefilter("ignore", RuntimeWarning)
async def request(**options):
    try:
        async with distlock.hold("ledger", **options):
            print("ran")
    except distlock.Error as error:
        print(type(error).__name__)
async def blocking():
    print(outcome("ledger", key="B"), outcome("ledger", keys=["C", "B"]), outcome("ledger", keys=["C", "D"]))
async def main():
    unrelated = contextvars.copy_context()
    async with distlock.hold("ledger", keys=["A", "B"]):
        await unrelated.run(asyncio.create_task, blocking())
        follow_up = asyncio.create_task(request(keys=["E", "B"], wait=60))
        await asyncio.create_task(request(key="B"))
        await request(key="B", wait=3600)  # in the block's own task
    await follow_up
asyncio.run(main())`},
		{name: "CanceledTasks", program: "python3", want: "ran\n1 thread", script: `
async def work(started):
    async with distlock.hold("ledger"):
        started.set()
        await asyncio.Event().wait()
async def main():
    for delay in range(10):  # a holder, and a waiter before, during and after its grant
        started = asyncio.Event()
        holder = asyncio.create_task(work(started))
        await started.wait()
        waiter = asyncio.create_task(work(started))
        while not holder.done():  # as anyio does, also during the release
            holder.cancel()
            await asyncio.sleep(0)
        await asyncio.sleep(delay * delay / 2000)
        waiter.cancel()
        await asyncio.wait([waiter])
asyncio.run(main())
print(outcome("ledger", wait=30))
for thread in set(threading.enumerate()) - {threading.current_thread()}:
    thread.join(30)
print(threading.active_count(), "thread")`},
		{name: "CanceledWaiter", program: "python3", want: "canceled True\nleaked 0", script: `
async def work():
    async with distlock.hold("ledger"):
        print("ran")
async def main():
    waiter = asyncio.create_task(work())
    await asyncio.sleep(0)
    waiter.cancel()
    await asyncio.wait([waiter])
    print("canceled", waiter.cancelled())
fresh = contextvars.copy_context()
with distlock.hold("ledger"):
    before = set(threading.enumerate())
    fresh.run(asyncio.run, main())
    for thread in set(threading.enumerate()) - before:
        thread.join(30)
    print("leaked", threading.active_count() - len(before))`},
		{name: "LoopIsNeverBlocked", program: "python3", want: "ran", script: `
async def relay(reader, writer):  # it makes progress only while the loop is running
    with contextlib.closing(writer), contextlib.suppress(OSError):
        while data := await reader.read(4096):
            writer.write(data)
async def proxy(reader, writer):
    from_agent, to_agent = await asyncio.open_connection(*agent)
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.gather(relay(reader, to_agent), relay(from_agent, writer))
async def main():
    server = await asyncio.start_server(proxy, "127.0.0.1", 0)
    os.environ["DISTLOCK_AGENT"] = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
    async with distlock.hold("ledger", once="work") as hold:
        wall = distlock._Clock.wall
        distlock._Clock.wall = lambda: wall() + 86400  # the check needs a confirmation
        await hold.acheck()
    print("ran")
agent = os.environ["DISTLOCK_AGENT"].split(":")
asyncio.run(main())`},
		{name: "PlainWithOnEventLoop", program: "python3", want: "Busy ran ran\nBusy\nran\nBusy\nran\nTrue", script: `
async def keep(lock, started, **options):
    async with distlock.hold(lock, **options):
        started.set()
        await asyncio.Event().wait()
@contextlib.asynccontextmanager
async def other_task(lock, **options):
    started = asyncio.Event()
    task = asyncio.create_task(keep(lock, started, **options))
    await asyncio.sleep(0)
    yield started
    task.cancel()
    await asyncio.wait([task])
async def main():
    async with other_task("ledger", key=1) as started:
        await started.wait()
        print(outcome("ledger", key="1"), outcome("ledger", key=2), outcome("other"))
        print(outcome("ledger,other", key=1))
    async with other_task("ledger", mode="Shared") as started:
        await started.wait()
        print(outcome("ledger", mode="Shared"))
    elsewhere = contextlib.ExitStack()
    await asyncio.to_thread(elsewhere.enter_context, distlock.hold("ledger"))
    async with other_task("ledger"):
        print(outcome("ledger"))  # behind the loop's own waiter
    threading.Timer(0.5, elsewhere.close).start()
    print(outcome("ledger"))  # it waits for a holder that is not on the loop
with warnings.catch_warnings(record=True) as caught:
    asyncio.run(main())
print(any("use async with" in str(warning.message) for warning in caught))`},
		{name: "FollowUpTask", program: "python3", want: "Busy False\nBusy False\nBusy False\nInvalid True\nBusy\nran", script: `
async def request(**options):
    try:
        async with distlock.hold("ledger", **options):
            print("ran")
    except distlock.Error as error:
        print(type(error).__name__, "reentrant" in str(error))
async def blocking():
    warnings.simplefilter("ignore", RuntimeWarning)
    print(outcome("ledger", wait=3600))
async def under_own_lock():
    async with distlock.hold("other"):
        await request(wait=60)
async def main():
    async with distlock.hold("ledger"):
        follow_up = asyncio.create_task(under_own_lock())
        for options in [{}, {"wait": 0}, {"wait": 1}]:
            await asyncio.create_task(request(**options))
        await request(wait=3600)  # in the block's own task
        await asyncio.create_task(blocking())
    await follow_up
asyncio.run(main())`},
		{name: "ExitInBlock", program: "python3", want: strings.Repeat("0 1/Lost 1/Lost 3 3 1/NotRecorded ran\n", 2) + "child 0", script: `
import http.client, io, sys
def expire():
    agent = http.client.HTTPConnection(os.environ["DISTLOCK_AGENT"])
    agent.request("POST", "/test/expire/ledger", headers={"Authorization": "Bearer " + os.environ["DISTLOCK_AGENT_SECRET"]})
    agent.getresponse()
def plain(work, code, **options):
    with distlock.hold("ledger", **options):
        work()
        sys.exit(code)
async def awaited(work, code, **options):
    async with distlock.hold("ledger", **options):
        work()
        sys.exit(code)
def ending(script, *arguments, **options):
    try:
        with contextlib.redirect_stderr(io.StringIO()) as said:
            coroutine = script(*arguments, **options)
            asyncio.run(coroutine)
    except SystemExit as error:
        return f"{error.code}/{type(error.__cause__).__name__}" if said.getvalue() else error.code
for script in [plain, awaited]:
    once = {"once": script.__name__}
    print(ending(script, int, 0), ending(script, expire, 0), ending(script, expire, None, **once), ending(script, expire, 3),
          ending(script, int, 3, **once), ending(script, int, 0, **once), outcome("ledger", **once), flush=True)
with distlock.hold("ledger", once="parent"):
    if os.fork() == 0:
        sys.exit(0)
    print("child", os.wait()[1])`},
		{name: "ExitInWorkerLoop", program: "python3", want: "exit 1 in batch one\nran\nexit 0 in batch one", script: `
import io, signal, sys
signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
def work(options_of):
    try:
        for batch in ["one", "two"]:
            with contextlib.suppress(Exception), distlock.hold("ledger", **options_of(batch)):
                signal.raise_signal(signal.SIGTERM)
    except SystemExit as error:
        print("exit", error.code, "in batch", batch)
with contextlib.redirect_stderr(io.StringIO()):
    work(lambda batch: {"once": batch})
print(outcome("ledger", once="one"))
work(lambda batch: {})`},
		{name: "ExitCaughtAsAdvised", program: "python3", want: "3 ran\nNone AlreadyDone", script: `
import io, sys, textwrap
with contextlib.redirect_stderr(io.StringIO()) as said, contextlib.suppress(SystemExit), distlock.hold("ledger", once="work"):
    sys.exit(0)
advice = textwrap.dedent(said.getvalue().partition("inside it:\n")[2])
for code in [3, 0]:
    ended = None
    try:
        with distlock.hold("ledger", once=f"work-{code}"):
            exec(advice, {"main": lambda: sys.exit(code)})
    except SystemExit as error:
        ended = error.code
    print(ended, outcome("ledger", once=f"work-{code}"))`},
		{name: "ForkedWorkerOfLivingParent", program: "python3", want: "Busy\nheld", script: `
with distlock.hold("ledger") as hold:
    if os.fork() == 0:
        print(outcome("ledger", wait=1), flush=True)
        os._exit(0)
    os.wait()
    hold.check()
print("held")`},
		{name: "ForkedWorkerOfDeadParent", program: "python3", want: "ran", script: `
idle, keep_idle = os.pipe()
if os.fork() == 0:
    os.close(keep_idle)
    with distlock.hold("ledger"):
        if os.fork() == 0:
            os.read(idle, 1)
        os._exit(0)
os.wait()
print(outcome("ledger", wait=20))`},
		{name: "LossInTransaction", program: "java", want: "rolled back after Lost"},
		{name: "UnfinishedFuture", program: "java", want: "after ten seconds: true\nnames callAsync: true\nBusy\ndone"},
		{name: "InterruptedWaitForFuture", program: "java", want: "interrupted\nBusy\nAlreadyDone\ninterrupted\nBusy\nran\ninterrupted\nBusy\nran"},
		{name: "LazyResult", program: "java", want: strings.Repeat("Invalid ran\n", 7) + "returned AlreadyDone"},
		{name: "FutureWithOnce", program: "java", want: "CompletionException\nLost\nran\nAlreadyDone"},
		{name: "CheckedMethods", program: "java", want: "[]"},
		{name: "CanceledResult", program: "java", want: "Busy\nAlreadyDone"},
		{name: "FollowUpCall", program: "java", want: "Busy false\nBusy false\nBusy false\nInvalid on its own thread"},
		{name: "FollowUpOfCanceledResult", program: "java", want: "Lost"},
		{name: "Durations", program: "java", want: "ran\nInvalid\nInvalid"},
		{name: "KeysOfOtherThread", program: "java", want: "Busy Busy ran\nInvalid on its own thread\nran\nInvalid Invalid Invalid"},
		{name: "KeysInArray", program: "node", want: "Busy,Busy,ran\nInvalid,Invalid,Invalid,Invalid", script: `
const outcome = (options) => distlock.hold("ledger", { within: null, waitSeconds: 0, ...options }, () => "ran").catch((error) => error.name);
const print = async (requests) => console.log(String(await Promise.all(requests.map(outcome))));
await distlock.hold("ledger", { keys: ["A", "B", "A"] }, () => print([{ key: "A" }, { keys: ["B"] }, { key: "C" }]));
await print([{ keys: [] }, { keys: undefined }, { keys: [undefined] }, { keys: new Set(["A"]) }]);`},
		{name: "InheritedContext", program: "node", want: "Busy false\nBusy false\nBusy false\nwaited,waited,waited", script: `
let inside = true;
const request = (options) => distlock.hold("ledger", options, () => (inside ? "overlapped" : "waited"));
const report = (error) => console.log(error.name, error.message.includes("reentrant"));
const waiters = await distlock.hold("ledger", {}, async () => {
  const all = [{ waitSeconds: 60 }, { within: null }, { within: null, reentrant: true }].map(request);
  for (const options of [{}, { waitSeconds: 0 }, { waitSeconds: 1 }]) await request(options).catch(report);
  inside = false;
  return all;
});
console.log(String(await Promise.all(waiters)));`},
		{name: "Within", program: "node", want: "true\nInvalid\nInvalid\nran", script: `
const outside = AsyncLocalStorage.snapshot();
const outcome = (options) => distlock.hold("ledger", options, () => "ran").catch((error) => error.name);
const ended = await distlock.hold("ledger", {}, (within) => outside(async () => {
  console.log(await distlock.hold("ledger", { within, reentrant: true }, ({ token }) => token === within.token));
  console.log(await outcome({ within, waitSeconds: 3600 }));
  console.log(await outcome({ within: within.token }));
  return within;
}));
console.log(await outcome({ within: ended }));`},
		{name: "WithinFailedCallback", program: "node", want: "Lost\nran", script: `
const outcome = (within) => distlock.hold("ledger", { within, waitSeconds: 60 }, () => "ran").catch((error) => error.name);
let failed, unrelated;
await distlock.hold("ledger", (hold) => {
  failed = hold;
  unrelated = outcome(null);
  throw new Error("failed");
}).catch(() => {});
console.log(await outcome(failed));
console.log(await unrelated);`},
		{name: "MockTimers", program: "node", want: "ran\nran", script: `
import { mock } from "node:test";
import commonJS from "../../../clients/node/distlock.cjs";
process.removeAllListeners("warning"); // mock timers are experimental in Node 20
mock.timers.enable();
for (const { hold } of [distlock, commonJS]) console.log(await hold("ledger", () => "ran"));`},
		{name: "ReentrantWithoutWithin", program: "node", want: "DistLockWarning\ntrue", script: `
process.removeAllListeners("warning").on("warning", (warning) => console.log(warning.name));
const request = (work) => distlock.hold("ledger", { reentrant: true }, work);
console.log(await request((outer) => request((inner) => inner.token === outer.token)));`},
		{name: "OmittedArguments", program: "node", want: "ran\nInvalid\nInvalid", script: `
console.log(await distlock.hold("ledger", () => "ran"));
await distlock.hold("ledger", { waitSeconds: 1 }).catch((error) => console.log(error.name));
await distlock.hold("ledger", () => "ran", { key: "a" }).catch((error) => console.log(error.name));`},
		{name: "SiblingOfFailedTask", program: "node", want: "canceled", script: `
await distlock.hold("ledger", {}, ({ signal }) => {
  signal.addEventListener("abort", () => console.log("canceled"));
  return Promise.all([Promise.reject(new Error("failed")), new Promise(() => {})]);
}).catch(() => {});`},
		{name: "ObservableResult", program: "node", want: strings.Repeat("Invalid true ran\n", 3) + strings.Repeat("returned AlreadyDone\n", 2), script: `
const observable = (key) => ({ subscribe() {}, [key]() { return this; } });
Symbol.observable = Symbol("observable"); // as a polyfill does, possibly after RxJS has selected its key
const callbacks = [() => observable("@@observable"), async () => observable("@@observable"), () => observable(Symbol.observable), () => ({ subscribe() {} }), () => null];
for (const [i, callback] of callbacks.entries()) {
  const options = { once: "work-" + i };
  const first = await distlock.hold("ledger", options, callback).then(() => "returned", (error) => error.name + " " + error.message.includes("lastValueFrom"));
  console.log(first, await distlock.hold("ledger", options, () => "ran").catch((error) => error.name));
}`},
		{name: "AsyncGeneratorResult", program: "node", want: strings.Repeat("Invalid true ran\n", 2) + strings.Repeat("returned AlreadyDone\n", 2), script: `
const { Readable } = await import("node:stream");
async function* pages() { yield 1; }
const callbacks = [pages, async () => pages(), () => Readable.from([1]), () => ({ [Symbol.asyncIterator]: pages })];
for (const [i, callback] of callbacks.entries()) {
  const options = { once: "work-" + i };
  const first = await distlock.hold("ledger", options, callback).then(() => "returned", (error) => error.name + " " + error.message.includes("for await"));
  console.log(first, await distlock.hold("ledger", options, () => "ran").catch((error) => error.name));
}`},
		{name: "GeneratorResult", program: "node", want: strings.Repeat("Invalid true ran\n", 2) + strings.Repeat("returned AlreadyDone\n", 2), script: `
function* pages() { yield 1; }
const callbacks = [pages, async () => pages(), () => Array.from(pages()), () => new Set([1]).values()];
for (const [i, callback] of callbacks.entries()) {
  const options = { once: "work-" + i };
  const first = await distlock.hold("ledger", options, callback).then(() => "returned", (error) => error.name + " " + error.message.includes("Array.from"));
  console.log(first, await distlock.hold("ledger", options, () => "ran").catch((error) => error.name));
}`},
		{name: "NotANumber", program: "node", want: "Invalid,Invalid,Invalid", script: `
const outcome = (options) => distlock.hold("ledger", options, () => "ran").catch((error) => error.name);
const mistakes = [{ waitSeconds: NaN }, { waitSeconds: "1m" }, { leaseSeconds: NaN }];
console.log(String(await Promise.all(mistakes.map(outcome))));`},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			requireProgram(t, c.program)
			if c.program == "java" {
				compile(t)
			}
			command := map[string][]string{
				"python3": {"python3", "-B", "-c", pythonPrelude + c.script},
				"node":    {"node", "--input-type=module", "-e", nodePrelude + c.script},
				"java":    javaCommand("java", classes, "Habits", c.name),
			}[c.program]
			s := &scene{T: t}
			s.startTestAgent()
			got := strings.TrimSpace(run(t, "", s.environment(), command...))
			if got != strings.TrimSpace(c.want) {
				t.Errorf("printed %q, want %q", got, c.want)
			}
		})
	}
}
