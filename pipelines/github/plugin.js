// Runs the kubectl plugin.
"use strict";

const { spawn } = require("node:child_process");

const pluginName = "kubectl-distlock";

// startPlugin starts the plugin without a shell, and passes its messages to log. It returns the child process, and a
// promise of its exit code and standard output.
function startPlugin(program, args, log, env = process.env, stdin = "ignore") {
  const child = spawn(program, args, { env, stdio: [stdin, "pipe", "pipe"], windowsHide: true });
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (data) => (output += data));
  child.stderr.setEncoding("utf8").on("data", log);
  child.on("error", (error) => log(`${pluginName} can't be started: ${error.message}\n`));
  const result = new Promise((resolve) => child.on("close", (code) => resolve({ code: code === null || code < 0 ? 1 : code, output })));
  return { child, result };
}

module.exports = { pluginName, startPlugin };
