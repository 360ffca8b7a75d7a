// Ends a hold. A hold is {program, cluster, claim, job}: the plugin, its flags, the claim and the result of describeJob.
"use strict";

const { setTimeout: sleep } = require("node:timers/promises");
const { withKubeconfigs } = require("./credentials.js");
const { startPlugin } = require("./plugin.js");
const { leftovers } = require("./processes.js");

const pollInterval = 200; // milliseconds
// settleTime is how many milliseconds the post step waits for processes that are about to end.
const settleTime = 1000;

// releaseWhenIdle releases the lock when the job's processes have ended, unless keepWaiting returns false first. It
// resolves to the plugin's exit code, or to the processes that are still running.
async function releaseWhenIdle(hold, kubeconfigs, postPID, keepWaiting, log) {
  const isOwn = ({ pid, group }) => pid === postPID || group === hold.keeperPID;
  for (;;) {
    const lastAttempt = !keepWaiting();
    const running = leftovers(hold.job, isOwn);
    if (running.length === 0) return { code: await callPlugin(hold, kubeconfigs, ["release"], log) };
    if (lastAttempt) return { running };
    await sleep(pollInterval);
  }
}

// checkAndRelease is the work of the post step. It resolves to the result of releaseWhenIdle, with the plugin's messages
// and heldCode, which is 0 if the lock was held throughout.
async function checkAndRelease(hold, kubeconfigs, postPID) {
  let messages = "";
  const log = (text) => (messages += text);
  const heldCode = await callPlugin(hold, kubeconfigs, ["extend", "--for=5s"], log);
  const deadline = Date.now() + settleTime;
  const result = await releaseWhenIdle(hold, kubeconfigs, postPID, () => Date.now() < deadline, log);
  return { ...result, heldCode, messages };
}

async function callPlugin(hold, kubeconfigs, args, log) {
  const { code } = await withKubeconfigs(kubeconfigs, (env) => startPlugin(hold.program, [...args, ...hold.cluster, hold.claim], log, env).result);
  return code;
}

module.exports = { checkAndRelease, releaseWhenIdle };
