// Installs the plugin in the version of the action.
"use strict";

const { execFileSync } = require("node:child_process");
const { createHash } = require("node:crypto");
const { appendFileSync, existsSync, mkdtempSync, writeFileSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { delimiter, join, resolve } = require("node:path");
const { pluginName } = require("./plugin.js");
const { print } = require("./runner.js");

const windows = process.platform === "win32";
const executable = windows ? `${pluginName}.exe` : pluginName;
const downloadTimeout = 120_000; // milliseconds

// findOrInstall resolves to the plugin's path, or to undefined after printing why it can't be installed. A plugin
// that it installs is also on the PATH of later steps.
async function findOrInstall() {
  const found = process.env.PATH.split(delimiter).map((dir) => resolve(dir, executable)).find(existsSync);
  if (found) return found;
  const dir = mkdtempSync(join(process.env.RUNNER_TEMP || tmpdir(), "distlock-"));
  for (const install of [fromRelease, fromSource]) {
    try {
      await install(dir);
    } catch (error) {
      print(`${error.message}\n`);
      continue;
    }
    appendFileSync(process.env.GITHUB_PATH, `${dir}\n`);
    return join(dir, executable);
  }
}

// fromRelease unpacks the archive that .goreleaser.yaml publishes for the action's tag.
async function fromRelease(dir) {
  const { GITHUB_SERVER_URL: server, GITHUB_ACTION_REPOSITORY: repository, GITHUB_ACTION_REF: ref = "" } = process.env;
  if (!/^v\d+\.\d+\.\d+(-[\w.-]+)?$/.test(ref)) throw new Error(`The action's ref "${ref}" is not a release.`);
  const release = `${server}/${repository}/releases/download/${ref}`;
  const arch = process.arch === "x64" ? "amd64" : process.arch;
  const name = windows ? `${pluginName}-windows-${arch}.zip` : `${pluginName}-${process.platform}-${arch}.tar.gz`;
  print(`Installing ${name} of release ${ref}.\n`);
  const checksums = await download(`${release}/checksums.txt`);
  const archive = await download(`${release}/${name}`);
  const checksum = createHash("sha256").update(archive).digest("hex");
  if (!checksums.toString().split("\n").includes(`${checksum}  ${name}`)) {
    throw new Error(`${name} has the checksum ${checksum}, which does not match checksums.txt.`);
  }
  writeFileSync(join(dir, name), archive);
  execFileSync("tar", ["-xf", name, executable], { cwd: dir, stdio: ["ignore", 1, 1] });
}

async function download(url) {
  try {
    const response = await fetch(url, { signal: AbortSignal.timeout(downloadTimeout) });
    if (!response.ok) throw new Error(`status ${response.status}`);
    return Buffer.from(await response.arrayBuffer());
  } catch (error) {
    throw new Error(`Downloading ${url} failed: ${(error.cause ?? error).message}`);
  }
}

// fromSource builds the repository that the runner downloaded with the action.
function fromSource(dir) {
  print(`Building ${pluginName} from the action's source.\n`);
  // The job's own settings may be for a cross-compilation, a workspace or a vendor directory.
  const env = { ...process.env, CGO_ENABLED: "0", GOOS: "", GOARCH: "", GOWORK: "off" };
  const args = ["build", "-mod=readonly", "-buildvcs=false", "-trimpath", "-ldflags=-s -w", "-o", join(dir, executable), `./cmd/${pluginName}`];
  execFileSync("go", args, { cwd: join(__dirname, "..", ".."), env, stdio: ["ignore", 1, 1] });
}

module.exports = { findOrInstall };
