// worker.js ACTION SCRIPT: imitates GitHub's runner 2.336 for a job of two steps: the action in a directory, and a shell script.
//
// It writes each step's exit code to NAME.result. SIGUSR2 cancels the current step, as does a timeout: only the step's own
// process is signaled. The post step gets another action's inputs, as in a nested composite action. The job ends, and its
// processes are killed, when the file `cleanup` exists.
//
// Variables can add scripts: NEXT_STEP runs after a success, FAILURE_STEP after a failure, and LAST_STEP after the post step.
// With TRACKS=false, the steps get no tracking ID, as in a container job. With ACT=true, they get an empty one, as in act.
"use strict";

const { spawn } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const { join } = require("node:path");
const { setTimeout: sleep } = require("node:timers/promises");

const [action, script] = process.argv.slice(2);
const { NEXT_STEP, FAILURE_STEP, LAST_STEP, TRACKS, ACT } = process.env;
process.title = ACT ? "act" : "Runner.Worker";
const trackingID = `github_${process.pid}`;
const tracking = TRACKS === "false" ? {} : { RUNNER_TRACKING_ID: ACT ? "" : trackingID };
const files = { GITHUB_OUTPUT: "output", GITHUB_ENV: "env", GITHUB_STATE: "state", GITHUB_PATH: "path" };
for (const file of Object.values(files)) fs.writeFileSync(file, "");

function variables(file, prefix = "") {
  const matches = fs.readFileSync(file, "utf8").matchAll(/(\w+)<<.+\n(.*)\n.+\n/g);
  return Object.fromEntries([...matches].map(([, name, value]) => [prefix + name, value]));
}

async function step(name, command, args, more) {
  const PATH = fs.readFileSync("path", "utf8").replaceAll("\n", ":") + process.env.PATH;
  const env = { ...process.env, ...files, ...tracking, RUNNER_TEMP: process.cwd(), PATH, ...variables("env"), ...more };
  const child = spawn(command, args, { env, stdio: "inherit" });
  // The runner sends SIGINT, and SIGTERM 7.5 seconds later. A shell that is waiting for a command outlasts the first.
  const cancel = () => child.kill(name === "script" ? "SIGTERM" : "SIGINT");
  process.on("SIGUSR2", cancel);
  const [code, signal] = await once(child, "exit");
  process.off("SIGUSR2", cancel);
  fs.writeFileSync(`${name}.result`, `exit ${code ?? signal}`);
  return code;
}

function killOrphans() {
  for (const pid of fs.existsSync("/proc") ? fs.readdirSync("/proc") : []) {
    try {
      if (fs.readFileSync(`/proc/${pid}/environ`, "utf8").includes(`RUNNER_TRACKING_ID=${trackingID}\0`)) process.kill(pid, "SIGKILL");
    } catch {
      // It is not a process, has ended, or belongs to another user.
    }
  }
}

async function job() {
  let code = await step("main", process.execPath, [join(action, "main.js")]);
  if (code === 0) code = await step("script", "/bin/sh", ["-ec", script]);
  if (code === 0 && NEXT_STEP) code = await step("next", "/bin/sh", ["-ec", NEXT_STEP]);
  if (code !== 0 && FAILURE_STEP) await step("failure", "/bin/sh", ["-ec", FAILURE_STEP]);
  await step("post", process.execPath, [join(action, "post.js")], { ...variables("state", "STATE_"), INPUT_CONTEXT: "other", INPUT_NAMESPACE: "other" });
  if (LAST_STEP) await step("last", "/bin/sh", ["-ec", LAST_STEP]);
  while (!fs.existsSync("cleanup")) await sleep(50);
  // The runner empties RUNNER_TEMP just after it has killed them. This is the worst timing.
  for (const entry of fs.readdirSync(".")) if (entry.startsWith("distlock-")) fs.rmSync(entry, { recursive: true });
  killOrphans();
}

job();
