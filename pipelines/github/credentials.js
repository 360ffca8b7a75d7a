// Keeps the kubeconfig in memory, because a later step may replace or delete it.
"use strict";

const { randomUUID } = require("node:crypto");
const { mkdirSync, readFileSync, rmSync, writeFileSync } = require("node:fs");
const { devNull, homedir } = require("node:os");
const { delimiter, dirname, join, resolve } = require("node:path");

function contentOf(path) {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return undefined;
  }
}

// readKubeconfigs returns the files that the plugin would load now.
function readKubeconfigs() {
  const paths = process.env.KUBECONFIG || join(homedir(), ".kube", "config");
  return paths.split(delimiter)
    .map((path) => ({ path: resolve(path), content: contentOf(path) }))
    .filter((file) => file.content !== undefined);
}

// withKubeconfigs calls work with an environment that selects the result of readKubeconfigs. A file that has changed is
// restored for the duration of the call, next to the original so that its relative paths stay valid.
async function withKubeconfigs(files, work) {
  const copies = [];
  const restore = ({ path, content }) => {
    if (contentOf(path) === content) return path;
    const copy = `${path}.${randomUUID()}`;
    copies.push(copy);
    mkdirSync(dirname(copy), { recursive: true, mode: 0o700 });
    writeFileSync(copy, content, { mode: 0o600, flag: "wx" });
    return copy;
  };
  try {
    return await work({ ...process.env, KUBECONFIG: files.map(restore).join(delimiter) || devNull });
  } finally {
    for (const copy of copies) rmSync(copy, { force: true });
  }
}

module.exports = { readKubeconfigs, withKubeconfigs };
