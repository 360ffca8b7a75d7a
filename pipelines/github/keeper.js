// The background process that keeps the hold while the runner's process for this job is alive. It has the environment and
// the kubeconfig of the main step, so it also releases the lock, at the request of the post step.
//
// Its child, the extender, stops the running step before the hold ends. See the package pipeline in the plugin.
"use strict";

const { randomUUID } = require("node:crypto");
const { copyFileSync, mkdtempSync, rmSync } = require("node:fs");
const { createServer } = require("node:net");
const { tmpdir } = require("node:os");
const { basename, join } = require("node:path");
const { createInterface } = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { readKubeconfigs } = require("./credentials.js");
const { startPlugin } = require("./plugin.js");
const { isRunning } = require("./processes.js");
const { checkAndRelease, releaseWhenIdle } = require("./release.js");

const hold = { ...JSON.parse(process.argv[2]), keeperPID: process.pid };
const kubeconfigs = readKubeconfigs();
const secret = randomUUID(); // other users of the machine can connect too
const jobIsRunning = () => isRunning(hold.job.worker);
const ignore = () => {};

// lingerTime is how many milliseconds after the job its processes can still end in time for a release. The hold is not
// extended meanwhile.
const lingerTime = 90_000;
let jobLastSeen = Date.now();

function jobWasRunningRecently() {
  if (jobIsRunning()) jobLastSeen = Date.now();
  return Date.now() - jobLastSeen < lingerTime;
}

let extenderMessages = "";
const extenderArgs = ["extend", ...hold.cluster, hold.ttl, `--while-pid=${hold.job.worker}`, `--stop-steps=${hold.mark}`, hold.claim];
const extender = startPlugin(hold.program, extenderArgs, (text) => (extenderMessages += text), process.env, "pipe");
const extenderLines = createInterface(extender.child.stdout);
let stopReason;

async function exit() {
  extender.child.kill();
  await extender.result;
  process.exit();
}

// If the job ends without a post step, its processes may still be running, so the hold must lapse.
const watchdog = setInterval(() => jobIsRunning() || exit(), 1000);

// keepPlugin copies the plugin if it is in RUNNER_TEMP, which the runner empties at the end of the job.
function keepPlugin() {
  if (!hold.program.startsWith(process.env.RUNNER_TEMP)) return;
  const dir = mkdtempSync(join(tmpdir(), "distlock-"));
  process.on("exit", () => rmSync(dir, { recursive: true }));
  const copy = join(dir, basename(hold.program));
  copyFileSync(hold.program, copy);
  hold.program = copy;
}

// stopTime is how many milliseconds the post step waits for the extender to stop the job's processes. It exceeds their grace period.
const stopTime = 35_000;

async function serve(connection, request) {
  const [given, postPID] = request.split(" ");
  if (given !== secret) return connection.destroy();
  clearInterval(watchdog);
  extender.child.stdin.destroy(); // the release must not stop the remaining post steps
  // A tool can outlive the JavaScript action that has started it, and the runner would kill it after the post steps.
  if (stopReason) await Promise.race([extender.result, sleep(stopTime)]);
  const result = await checkAndRelease(hold, kubeconfigs, Number(postPID));
  if (result.running) keepPlugin();
  connection.end(JSON.stringify({ ...result, stopReason }));
  if (result.running) await releaseWhenIdle(hold, kubeconfigs, Number(postPID), jobWasRunningRecently, ignore);
  await exit();
}

const server = createServer((connection) => {
  createInterface(connection).on("error", ignore).once("line", (request) => serve(connection, request));
});

// The main step waits until the extender has read the kubeconfig, which the next step can replace.
extenderLines.once("line", () => {
  extenderLines.once("line", (line) => (stopReason = line));
  server.listen(0, "127.0.0.1", () => process.send({ port: server.address().port, secret }));
});
extender.result.then(({ output }) => output || process.send({ failure: extenderMessages }, () => process.exit()));
