#!/usr/bin/env node
// Books entries while holding the DistLock ledger, using the agent (docs/services/agent.md).
//
// ledger.mjs ENTRY...    writes each entry to $STORE, which must reject stale fencing tokens
import * as distlock from "../../clients/node/distlock.mjs"; // or "distlock", if you have installed the package

/**
 * Sends the token so that the store can reject a late write. For SQL, see docs/services/transactions.md.
 * @param {string} entry
 * @param {distlock.Hold} hold
 */
async function book(entry, { token, signal }) {
  const headers = { "Fencing-Token": String(token) };
  const response = await fetch(process.env.STORE ?? "", { method: "PUT", headers, body: entry, signal });
  if (!response.ok) throw new Error(await response.text());
}

await distlock.hold("ledger", { waitSeconds: 600 }, async (hold) => {
  for (const entry of process.argv.slice(2)) {
    await hold.check();
    await book(entry, hold);
  }
});
