// The parts of the runner's interface that the action uses. It has no dependencies, so it needs no build step.
"use strict";

const { spawn } = require("node:child_process");
const { randomUUID } = require("node:crypto");
const { appendFileSync, writeSync } = require("node:fs");

const program = "kubectl-distlock";

const input = (name) => (process.env[`INPUT_${name.toUpperCase()}`] ?? "").trim();

// flags returns a flag for each of the named inputs that is set. An input is never a separate argument, so it can't
// be mistaken for a flag.
const flags = (...names) => names.filter(input).map((name) => `--${name}=${input(name)}`);

// publish appends values to the runner's file GITHUB_OUTPUT, GITHUB_ENV or GITHUB_STATE.
function publish(file, values) {
  const end = randomUUID();
  appendFileSync(process.env[file], Object.entries(values).map(([name, value]) => `${name}<<${end}\n${value}\n${end}\n`).join(""));
}

// plugin runs the plugin without a shell, and resolves to its exit code and standard output. Its messages quote other
// holders' reasons, so workflow commands are disabled meanwhile.
function plugin(args, env = process.env) {
  const resume = randomUUID();
  writeSync(1, `::stop-commands::${resume}\n`);
  const child = spawn(program, args, { env, stdio: ["ignore", "pipe", 1] });
  const forward = (signal) => child.kill(signal);
  process.on("SIGINT", forward).on("SIGTERM", forward);
  let output = "";
  child.stdout.on("data", (data) => (output += data));
  child.on("error", (error) => writeSync(1, `${program} can't be started; install it on the PATH in an earlier step: ${error.message}\n`));
  return new Promise((resolve) => child.on("close", (code) => {
    process.off("SIGINT", forward).off("SIGTERM", forward);
    writeSync(1, `::${resume}::\n`);
    resolve({ code: code === null || code < 0 ? 1 : code, output });
  }));
}

// fail fails the step. message must not contain users' text.
function fail(code, message) {
  writeSync(1, `::error::${message}\n`);
  process.exitCode = code;
}

module.exports = { fail, flags, input, plugin, program, publish };
