// A program for the client of version 0.7.0. It must keep working unchanged.
import assert from "node:assert";
import * as distlock from "distlock";
import { hold, LockError } from "distlock";

/** @param {unknown} error */
const describe = (error) => (error instanceof LockError ? `${error.name} ${error.lock}` : String(error));
/** @param {distlock.Options} options */
const outcome = (options) => hold("ledger", options, () => "ran").catch(describe);

/** @type {Parameters<typeof hold>[1]} */
const options = { waitSeconds: 30, leaseSeconds: 60, aheadSeconds: 1, mode: "Exclusive", reason: "a test", signal: new AbortController().signal };
/** @type {distlock.Hold} */
const ended = await distlock.hold("ledger", options, async (outer) => {
  const { token, slot, signal, check } = outer;
  assert(token > 0n && slot === "" && !signal.aborted);
  console.log(await outcome({}));
  console.log("shared", await hold("ledger", { reentrant: true }, (inner) => inner.token === token));
  await check();
  return outer;
});
console.log(await ended.check().catch(describe));
console.log(await outcome({ key: "user:42", once: "work" }));
console.log(await outcome({ key: "user:42", once: "work" }));
console.log(await outcome({ leaseSeconds: 1 }));
