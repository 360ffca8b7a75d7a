// Runs the commands on standard input with the Node client. driver_test.go describes them.
import { once } from "node:events";
import { appendFileSync, existsSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import * as distlock from "../../../../clients/node/distlock.mjs";

const input = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
let cancellation = new AbortController();
let join = async () => {};

/** @param {string} event @param {distlock.Hold} hold */
function log(event, hold) {
  appendFileSync(process.env.LOG ?? "", `${event} ${hold.token}\n`);
}

/** @param {unknown} error */
function report(error) {
  if (error instanceof distlock.LockError) console.log(error.name, error.message);
  else console.log(error === cancellation.signal.reason ? "canceled" : `failed ${error}`);
}

/** @param {string[]} words */
function parse(words) {
  /** @type {Record<string, unknown>} */
  const literals = { true: true, null: undefined };
  return Object.fromEntries(words.map((word) => {
    const [name, value] = word.split("=");
    if (/^\d+$/.test(value)) return [name, Number(value)];
    return [name, value in literals ? literals[value] : value];
  }));
}

/** @param {string[]} words */
function writeOnce([lock, ...words]) {
  distlock.hold(lock, parse(words), async (hold) => {
    log("enter", hold);
    await sleep(20);
    log("write", hold);
  }).then(() => console.log("ok"), report);
}

/** @param {string} command @param {string[]} words */
function nest(command, [lock, ...words]) {
  const gate = new EventTarget();
  const joined = once(gate, "join");
  const request = () => distlock.hold(lock, parse(words), (hold) => {
    log("enter", hold);
    return joined;
  });
  const result = command === "nest-later" ? joined.then(request) : request();
  result.catch(() => {}); // join reports it
  join = () => {
    gate.dispatchEvent(new Event("join"));
    return result.then(() => console.log("ok"), report);
  };
}

/** @param {string[]} words */
async function acquire([lock, ...words]) {
  await distlock.hold(lock, { ...parse(words), signal: cancellation.signal }, (hold) => {
    log("enter", hold);
    console.log(`held ${hold.token} ${hold.slot}`);
    return serve(hold);
  }).then(() => console.log("ok"), report);
  cancellation = new AbortController();
}

/** @param {distlock.Hold} hold @param {string} command @param {string} argument */
async function use(hold, command, argument) {
  switch (command) {
    case "write":
      return hold.check().then(() => {
        log("write", hold);
        console.log("written");
      }, report);
    case "block":
      return Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Number(argument) * 1000);
    case "await-loss":
      if (!hold.signal.aborted) await once(hold.signal, "abort");
      return console.log("notified");
    case "cancel":
      return cancellation.abort();
    case "exit":
      return process.exit(Number(argument));
    case "advance-clock": {
      const wall = Date.now;
      Date.now = () => wall() + 86400_000;
      return;
    }
    default:
      throw new Error(command);
  }
}

/** @param {string} file */
async function cancelOn(file) {
  while (!existsSync(file)) await sleep(50);
  cancellation.abort();
}

/** @param {distlock.Hold} [hold] */
async function serve(hold) {
  for (;;) {
    const line = await input.next();
    const [command, ...words] = line.done ? ["end"] : line.value.split(" ");
    if (command === "end") return;
    if (command === "hold") await acquire(words);
    else if (command === "background") writeOnce(words);
    else if (command === "nest" || command === "nest-later") nest(command, words);
    else if (command === "join") await join();
    else if (command === "cancel-on") void cancelOn(words[0]);
    else if (hold) await use(hold, command, words[0]);
  }
}

await serve();
