// Releases the lock, and fails the job if the lock was not held throughout.
"use strict";

const { fail, flags, plugin } = require("./runner.js");

async function post() {
  const { STATE_claim: claim, STATE_granted: granted, STATE_kubeconfig: KUBECONFIG } = process.env;
  if (!claim) return;
  const cluster = flags("context", "namespace");
  const env = { ...process.env, KUBECONFIG }; // a later step may have exported another
  const held = granted ? await plugin(["extend", ...cluster, "--for=5s", granted], env) : { code: 0 };
  const released = await plugin(["release", ...cluster, granted || claim], env);
  if (held.code !== 0) fail(held.code, "The lock is not known to have been held throughout, so another holder may have overlapped.");
  else if (released.code !== 0) fail(released.code, "The lock was not released. The hold ends when its ttl has elapsed.");
}

post();
