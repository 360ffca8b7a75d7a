// The parts of the runner's interface that the action uses. It has no dependencies, so it needs no build step.
"use strict";

const { randomUUID } = require("node:crypto");
const { appendFileSync, writeSync } = require("node:fs");

const input = (name) => (process.env[`INPUT_${name.toUpperCase()}`] ?? "").trim();

// flags returns a flag for each of the named inputs that is set. An input is never a separate argument, so it can't
// be mistaken for a flag.
const flags = (...names) => names.filter(input).map((name) => `--${name}=${input(name)}`);

// publish appends values to the runner's file GITHUB_OUTPUT, GITHUB_ENV or GITHUB_STATE.
function publish(file, values) {
  const end = randomUUID();
  appendFileSync(process.env[file], Object.entries(values).map(([name, value]) => `${name}<<${end}\n${value}\n${end}\n`).join(""));
}

const print = (text) => writeSync(1, text);

// withoutCommands calls work with workflow commands disabled, so that it can print other holders' reasons.
async function withoutCommands(work) {
  const resume = randomUUID();
  print(`::stop-commands::${resume}\n`);
  try {
    return await work();
  } finally {
    print(`::${resume}::\n`);
  }
}

// fail fails the step. message must not contain users' text.
function fail(code, message) {
  print(`::error::${message}\n`);
  process.exitCode = code;
}

module.exports = { fail, flags, input, print, publish, withoutCommands };
