// Finds the processes that the steps under the lock have left running. The runner signals only the shell of a canceled
// step, and kills the other processes after the post steps.
"use strict";

const { existsSync, readdirSync, readFileSync, readlinkSync } = require("node:fs");

// canListProcesses is true on Linux.
const canListProcesses = existsSync("/proc/self/stat");

function isRunning(pid) {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return error.code === "EPERM";
  }
}

// readOr returns the result of read, or the fallback if the process has ended or belongs to another user.
function readOr(fallback, read) {
  try {
    return read();
  } catch {
    return fallback;
  }
}

// status parses /proc/PID/stat. started is in clock ticks since boot.
function status(pid) {
  const [, name, rest] = readFileSync(`/proc/${pid}/stat`, "utf8").match(/\((.*)\) (.*)/s);
  const fields = rest.split(" ");
  return { pid: Number(pid), name, ended: fields[0] === "Z", group: Number(fields[2]), started: Number(fields[19]) };
}

// isChildOfWorker reports whether the parent is the process that GitHub's own runner starts for each job.
function isChildOfWorker() {
  return readOr("", () => status(process.ppid).name) === "Runner.Worker";
}

// describeJob returns what identifies the processes of the steps after the calling one.
function describeJob() {
  // In a container job, the parent is outside the container.
  const worker = process.ppid || 1;
  if (!canListProcesses) return { worker };
  const { group, started } = status(process.pid);
  return { worker, group, started, workspace: process.cwd(), temp: process.env.RUNNER_TEMP, trackingID: process.env.RUNNER_TRACKING_ID };
}

// mayBelongTo errs towards true, which only delays the release. No single sign is enough: sudo hides the environment and
// the directory, and a daemon changes its group.
function mayBelongTo(job, { pid, group }) {
  const variables = readOr("", () => readFileSync(`/proc/${pid}/environ`, "utf8")).split("\0");
  const tracking = variables.find((variable) => variable.startsWith("RUNNER_TRACKING_ID="));
  // It belongs to another job, or is meant to outlive this one.
  if (job.trackingID && tracking && tracking !== `RUNNER_TRACKING_ID=${job.trackingID}`) return false;
  const directory = readOr("", () => readlinkSync(`/proc/${pid}/cwd`));
  return group === job.group || variables.includes(`RUNNER_TEMP=${job.temp}`) || `${directory}/`.startsWith(`${job.workspace}/`);
}

// leftovers returns the names of the job's running processes, except those for which isOwn is true.
function leftovers(job, isOwn) {
  if (!canListProcesses) return isRunning(job.worker) ? ["the runner"] : [];
  const scan = () => readdirSync("/proc")
    .filter((entry) => /^\d+$/.test(entry))
    .map((pid) => readOr({ ended: true }, () => status(pid)))
    .filter((p) => !p.ended && p.started > job.started && !isOwn(p) && mayBelongTo(job, p))
    .map((p) => `${p.name} (${p.pid})`);
  const found = scan();
  // A scan misses a process whose parent starts it and exits meanwhile.
  return found.length > 0 ? found : scan();
}

module.exports = { describeJob, isChildOfWorker, isRunning, leftovers };
