#!/usr/bin/env node
// Books entries while it holds the DistLock ledger, with the agent (docs/tasks/agent.md) and Node's own library.
//
// ledger.mjs ENTRY...    writes each entry to $STORE, which refuses a token that is lower than one it has seen
import http from "node:http";
import readline from "node:readline";

const agent = process.env.DISTLOCK_AGENT ?? "127.0.0.1:7717";
const secret = process.env.DISTLOCK_AGENT_SECRET ?? "";

// hold waits for a lock, and holds it until release is called. When the signal `lost` is aborted, stop.
function hold(lock, options = {}) {
  return new Promise((resolve, reject) => {
    const request = http.request(`http://${agent}/v1/locks/${lock}`, {
      agent: false, // the usual one gives up after five seconds
      method: "POST",
      headers: { Authorization: `Bearer ${secret}` },
    });
    const lost = new AbortController();
    request.on("error", reject);
    request.on("timeout", () => request.destroy()); // the agent stands still
    request.on("response", (answer) => { // when it is our turn
      answer.on("close", () => lost.abort());
      const lines = readline.createInterface({ input: answer });
      lines.on("error", () => {}); // the connection is closed, see above
      lines.on("line", (text) => {
        const line = JSON.parse(text);
        if (answer.statusCode !== 200) return reject(new Error(line.error));
        if (line.lost) lost.abort();
        request.setTimeout(line.validForSeconds * 1000);
        resolve({ token: line.token, lost: lost.signal, release: () => request.destroy() });
      });
    });
    request.end(JSON.stringify(options));
  });
}

// Every write has the token, so that a late one is refused. docs/tasks/fencing.md has this for databases.
async function book(entry, token) {
  const answer = await fetch(process.env.STORE, { method: "PUT", headers: { "Fencing-Token": token }, body: entry });
  if (!answer.ok) throw new Error(await answer.text());
}

const held = await hold("ledger", { waitSeconds: 600 });
try {
  for (const entry of process.argv.slice(2)) {
    if (held.lost.aborted) throw new Error("the lock was lost");
    await book(entry, held.token);
  }
} finally {
  held.release();
}
