#!/usr/bin/env node
// Books entries while holding the DistLock ledger, using the agent (docs/tasks/agent.md) and Node's standard library.
//
// ledger.mjs ENTRY...    writes each entry to $STORE, which must reject stale fencing tokens
import http from "node:http";
import readline from "node:readline";

const agent = process.env.DISTLOCK_AGENT ?? "127.0.0.1:7717";
const secret = process.env.DISTLOCK_AGENT_SECRET ?? "";

// hold acquires a lock and holds it until release is called. Stop working when the signal `lost` is aborted.
// The result is null if the work named by the option `once` has already succeeded.
function hold(lock, options = {}) {
  return new Promise((resolve, reject) => {
    const request = http.request(`http://${agent}/v1/locks/${lock}`, {
      agent: false, // the default agent times out after five seconds
      method: "POST",
      headers: { Authorization: `Bearer ${secret}` },
    });
    const lost = new AbortController();
    request.on("error", reject);
    request.on("timeout", () => request.destroy()); // the agent has stopped sending heartbeats
    request.on("response", (response) => { // the lock is acquired, or the request failed
      if (response.statusCode === 204) return resolve(null);
      response.on("close", () => {
        lost.abort();
        reject(new Error("the agent closed the connection")); // no effect once the lock is acquired
      });
      const lines = readline.createInterface({ input: response });
      lines.on("error", () => {}); // handled by the close event
      lines.on("line", (text) => {
        const line = JSON.parse(text);
        if (response.statusCode !== 200) return reject(new Error(line.error));
        if (line.lost) lost.abort();
        request.setTimeout(line.validForSeconds * 1000);
        resolve({ token: line.token, lost: lost.signal, release: () => request.destroy() });
      });
    });
    request.end(JSON.stringify(options));
  });
}

// Sends the token so that the store can reject a late write. For databases, see docs/tasks/fencing.md.
async function book(entry, token) {
  const response = await fetch(process.env.STORE, { method: "PUT", headers: { "Fencing-Token": token }, body: entry });
  if (!response.ok) throw new Error(await response.text());
}

const held = await hold("ledger", { waitSeconds: 600 });
if (!held) process.exit(0); // already done
try {
  for (const entry of process.argv.slice(2)) {
    if (held.lost.aborted) throw new Error("the lock was lost");
    await book(entry, held.token);
  }
} finally {
  held.release();
}
