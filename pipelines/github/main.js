// Acquires the lock, and extends the hold in the background while the runner's process for this job is alive.
"use strict";

const { spawn } = require("node:child_process");
const { randomUUID } = require("node:crypto");
const { fail, flags, input, plugin, program, publish } = require("./runner.js");

async function main() {
  const worker = process.ppid || 1; // in a container job, the parent is outside the container
  const cluster = flags("context", "namespace");
  const ttl = `--for=${input("ttl") || "90s"}`;
  // The post step must know the claim even if this step is killed.
  const name = `github-${process.env.GITHUB_RUN_ID}-${randomUUID().slice(0, 8)}`;
  publish("GITHUB_STATE", { claim: `lockclaim/${name}`, kubeconfig: process.env.KUBECONFIG ?? "" });

  const { code, output } = await plugin(["acquire", ...cluster, ...flags("reason", "wait"), ttl, `--claim=${name}`, "--output=json", "--", input("lock")]);
  if (code !== 0) return fail(code, "The lock was not acquired.");

  const { metadata, spec, status } = JSON.parse(output.replace(/("fencingToken": )(\d+)/, '$1"$2"')); // a number would be rounded
  const claim = `${metadata.namespace}/${metadata.name}/${metadata.uid}`;
  spawn(program, ["extend", ...cluster, ttl, `--while-pid=${worker}`, claim], { detached: true, stdio: "ignore" }).unref();
  publish("GITHUB_STATE", { granted: claim });
  publish("GITHUB_OUTPUT", { token: status.fencingToken, slot: status.slot ?? "" });
  publish("GITHUB_ENV", { DISTLOCK_CLAIM: claim, DISTLOCK_NAME: spec.lockName, DISTLOCK_FENCING_TOKEN: status.fencingToken, DISTLOCK_SLOT: status.slot ?? "" });
}

main();
