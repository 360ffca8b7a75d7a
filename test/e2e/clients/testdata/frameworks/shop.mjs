// The application around the Express form of the manual. frameworks_test.go describes its protocol.
import { EventEmitter, once } from "node:events";
import express from "express";

export const app = express();
/** @type {Set<string>} */
const finished = new Set();
const finishing = new EventEmitter();

app.post("/finish/:entry", (request, response) => {
  finished.add(request.params.entry);
  finishing.emit(request.params.entry);
  response.end();
});

/** @type {(entry: string, token: bigint) => Promise<string>} */
export async function store(entry, token) {
  console.log(`enter ${entry}`);
  if (!finished.has(entry)) await once(finishing, entry);
  console.log(`leave ${entry}`);
  return `booked ${entry} with token ${token}`;
}

export function serve() {
  const server = app.listen(0, "127.0.0.1", 1000, () => {
    const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
    console.log(`serving ${port}`);
  });
}
