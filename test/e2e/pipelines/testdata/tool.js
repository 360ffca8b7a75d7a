// A deploy tool that stops as OpenTofu does. At SIGTERM, it lets its worker finish, and then exits with code 1. The worker dies
// at SIGTERM. It creates start.result when the tool is ready, and the file `saved` two seconds after the tool's signal.
"use strict";

const { fork } = require("node:child_process");
const { writeFileSync } = require("node:fs");

if (process.send) {
  process.once("message", () => setTimeout(() => writeFileSync("saved", ""), 2000));
  process.send("ready");
} else {
  const worker = fork(__filename);
  process.once("SIGTERM", () => worker.send("stop")); // a second one is fatal
  worker.on("message", () => writeFileSync("start.result", "exit 0"));
  worker.on("exit", () => process.exit(1));
}
