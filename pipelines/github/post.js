// Has the keeper release the lock, and fails the job if the lock was not held throughout. It reads no input, because a
// nested composite action passes the wrong ones.
"use strict";

const { connect } = require("node:net");
const { json } = require("node:stream/consumers");
const { readKubeconfigs } = require("./credentials.js");
const { checkAndRelease } = require("./release.js");
const { fail, print, withoutCommands } = require("./runner.js");

const keeperTimeout = 120_000; // milliseconds
const exitLost = 79;

async function askKeeper({ port, secret }) {
  const connection = connect(port, "127.0.0.1");
  connection.setTimeout(keeperTimeout, () => connection.destroy(new Error("no response")));
  connection.write(`${secret} ${process.pid}\n`);
  return json(connection);
}

// endHold resolves to the result of checkAndRelease. It uses this step's credentials if a step has killed the keeper, or
// if the keeper's have expired.
async function endHold() {
  const result = await askKeeper(JSON.parse(process.env.STATE_keeper)).catch((error) => ({ messages: `${error.message}\n` }));
  if (result.heldCode === 0 || result.heldCode === exitLost) return result;
  process.env.KUBECONFIG = process.env.STATE_kubeconfig ?? ""; // a later step may have exported another
  const retry = await checkAndRelease(JSON.parse(process.env.STATE_hold), readKubeconfigs(), process.pid);
  return { ...retry, stopReason: result.stopReason, messages: `${result.messages}The background process could not check the hold, so this step retried.\n${retry.messages}` };
}

async function post() {
  if (!process.env.STATE_hold) return;
  const { heldCode, code, running, messages, stopReason } = await endHold();
  await withoutCommands(() => {
    if (stopReason) print(`distlock: stopped this job: ${stopReason}\n`);
    print(messages);
    if (running) print(`The lock stays held until these processes have ended, and for at most its ttl after the job: ${running.join(", ")}\n`);
  });
  if (stopReason) fail(exitLost, "The job was stopped, because its hold of the lock was revoked, lost or about to end. This step's log has the reason.");
  else if (heldCode !== 0 || code === exitLost) fail(heldCode || code, "The lock is not known to have been held throughout, so another holder may have overlapped.");
  else if (code) fail(code, "The lock was not released. The hold ends when its ttl has elapsed.");
}

post();
