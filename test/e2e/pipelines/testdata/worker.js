// worker.js ACTION SCRIPT: imitates GitHub's runner 2.336 for a job of two steps: the action in a directory, and a shell script.
//
// It writes each step's exit code to NAME.result. SIGUSR2 cancels the current step, as does a timeout: only the step's own
// process is signaled. The post step gets another action's inputs, as in a nested composite action. The job ends, and its
// processes are killed, when the file `cleanup` exists.
//
// Variables can add scripts: NEXT_STEP runs after a success, FAILURE_STEP after a failure, and LAST_STEP after the post step.
// BACKGROUND_STEP starts before the script, and its result and variables count only before the post step. With GAP=true, the
// script starts when the file `proceed` exists. With LANGUAGE=node, it is JavaScript.
//
// A step fails if it exits with an error, or leaves an invalid line in its outputs or state. The next one starts at once,
// whereas the real runner waits up to five seconds for the processes that share the step's output.
//
// With TRACKS=false, the steps get no tracking ID, as in a container job. With ACT=true, they get an empty one, as in act, and
// an invalid line fails no step.
"use strict";

const { spawn } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const { join } = require("node:path");
const { setTimeout: sleep } = require("node:timers/promises");

const [action, script] = process.argv.slice(2);
const { NEXT_STEP, FAILURE_STEP, LAST_STEP, BACKGROUND_STEP, GAP, LANGUAGE, TRACKS, ACT } = process.env;
process.title = ACT ? "act" : "Runner.Worker";
const trackingID = `github_${process.pid}`;
const tracking = TRACKS === "false" ? {} : { RUNNER_TRACKING_ID: ACT ? "" : trackingID };
fs.writeFileSync("path", "");
/** @type {Record<string, string>} */
const exported = {};

/**
 * parse reads one of a step's files. Like the runner, it applies the entries in order, and stops at the first invalid one.
 * @param {string} file
 * @param {string} prefix of each name
 * @returns {{values: Record<string, string>, isValid: boolean}}
 */
function parse(file, prefix = "") {
  const text = fs.readFileSync(file, "utf8");
  const entry = /\n*(\w+)(?:=(.*)|<<(.+)\n([^]*?)\n?^\3)$/gmy;
  const matches = [...text.matchAll(entry)];
  const entries = matches.map(([, name, value, , document]) => [prefix + name, value ?? document]);
  return { values: Object.fromEntries(entries), isValid: text.replace(entry, "").trim() === "" };
}

/**
 * run runs a step, and resolves to a function that exports its variables and reports whether it has succeeded.
 * @param {string} name
 * @param {string} command
 * @param {string[]} args
 * @param {Record<string, string>} [more] variables
 * @returns {Promise<() => boolean>}
 */
async function run(name, command, args, more) {
  const prefix = name === "main" ? "" : `${name}.`;
  const files = { GITHUB_OUTPUT: `${prefix}output`, GITHUB_ENV: `${prefix}env`, GITHUB_STATE: `${prefix}state` };
  for (const file of Object.values(files)) fs.writeFileSync(file, "");
  const PATH = fs.readFileSync("path", "utf8").replaceAll("\n", ":") + process.env.PATH;
  const env = { ...process.env, ...files, ...tracking, GITHUB_PATH: "path", RUNNER_TEMP: process.cwd(), PATH, ...exported, ...more };
  const child = spawn(command, args, { env, stdio: "inherit" });
  // The runner sends SIGINT, and SIGTERM 7.5 seconds later. A shell that is waiting for a command outlasts the first.
  const cancel = () => child.kill(name === "script" ? "SIGTERM" : "SIGINT");
  process.on("SIGUSR2", cancel);
  const [code, signal] = await once(child, "exit");
  process.off("SIGUSR2", cancel);
  const { values } = parse(files.GITHUB_ENV);
  const isValid = parse(files.GITHUB_OUTPUT).isValid && parse(files.GITHUB_STATE).isValid;
  const hasSucceeded = code === 0 && (isValid || Boolean(ACT));
  fs.writeFileSync(`${name}.result`, `exit ${code ?? signal}`);
  return () => {
    Object.assign(exported, values);
    return hasSucceeded;
  };
}

/**
 * step runs a step in the foreground, and resolves to whether it has succeeded.
 * @param {Parameters<typeof run>} definition
 * @returns {Promise<boolean>}
 */
async function step(...definition) {
  const complete = await run(...definition);
  return complete();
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
  let isGreen = await step("main", process.execPath, [join(action, "main.js")]);
  const background = BACKGROUND_STEP && run("background", "/bin/sh", ["-ec", BACKGROUND_STEP]);
  while (GAP && !fs.existsSync("proceed")) await sleep(50);
  if (isGreen && LANGUAGE === "node") isGreen = await step("script", process.execPath, ["-e", script]);
  else if (isGreen) isGreen = await step("script", "/bin/sh", ["-ec", script]);
  if (isGreen && NEXT_STEP) isGreen = await step("next", "/bin/sh", ["-ec", NEXT_STEP]);
  if (!isGreen && FAILURE_STEP) await step("failure", "/bin/sh", ["-ec", FAILURE_STEP]);
  if (background) (await background)();
  await step("post", process.execPath, [join(action, "post.js")], { ...parse("state", "STATE_").values, INPUT_CONTEXT: "other", INPUT_NAMESPACE: "other" });
  if (LAST_STEP) await step("last", "/bin/sh", ["-ec", LAST_STEP]);
  while (!fs.existsSync("cleanup")) await sleep(50);
  // The runner empties RUNNER_TEMP just after it has killed them. This is the worst timing.
  for (const entry of fs.readdirSync(".")) if (entry.startsWith("distlock-")) fs.rmSync(entry, { recursive: true });
  killOrphans();
}

job();
