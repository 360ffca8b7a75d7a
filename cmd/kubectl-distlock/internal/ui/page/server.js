// The connection to kubectl distlock ui.

/** @import { Update } from "../view.d.ts" */

const silence = 15_000; // milliseconds until a stream is replaced; the server sends a line every second
const responseTimeout = 20_000; // milliseconds; the server gives up on the API server sooner
const pause = 1_000; // milliseconds before the next attempt

/** notResponding replaces the browser's own messages, such as "Failed to fetch". */
export const notResponding = "kubectl distlock ui is not responding";

/** A Refusal is an error response. Its message is the server's, or has the status line of a proxy. */
export class Refusal extends Error {
  /**
   * @param {Response} response
   * @param {string} body
   */
  constructor(response, body) {
    const isFromProxy = !response.headers.has("Distlock-Error"); // which all errors of the server have
    const statusLine = `${response.status} ${response.statusText}`.trim();
    super(isFromProxy ? `a proxy has responded with ${statusLine}` : body.trim());
    /** Whether the server's own response is unknown. */
    this.isFromProxy = isFromProxy;
    /** Whether it is the cluster's answer, such as that a lock does not exist. Otherwise the cluster was not reached. */
    this.isFromCluster = response.status === 502 && !isFromProxy;
  }
}

/**
 * The secret from the start URL, until the server has judged it. Only an accepted one is stored, so that an old URL does not
 * lock out the other tabs.
 * @type {string | null}
 */
let offered = null;

/**
 * takeSecret replaces a secret in the address bar and the history with another fragment.
 * @param {string} fragment
 */
function takeSecret(fragment) {
  const secret = new URLSearchParams(location.hash.slice(1)).get("secret");
  if (secret === null) return;
  offered = secret;
  history.replaceState(null, "", location.pathname + fragment);
}

takeSecret("");
// A new URL for the same port does not load the page again. This listener precedes those that read the fragment.
addEventListener("hashchange", (event) => takeSecret(new URL(event.oldURL).hash));

/**
 * send sends a request, and throws a Refusal for an error response.
 * @param {string} path
 * @param {RequestInit} options
 * @returns {Promise<Response>}
 */
async function send(path, options) {
  const secret = offered ?? localStorage.getItem("secret");
  const response = await fetch(path, { ...options, headers: { Authorization: `Bearer ${encodeURIComponent(secret ?? "")}` } });
  if (secret !== null && secret === offered) {
    offered = null;
    if (response.status !== 401) localStorage.setItem("secret", secret);
  }
  if (!response.ok) throw new Refusal(response, await response.text());
  return response;
}

/**
 * ask returns the JSON response to a request.
 * @param {string} path
 * @param {RequestInit} options
 * @returns {Promise<unknown>}
 */
export async function ask(path, options = {}) {
  const response = await send(path, { ...options, signal: AbortSignal.timeout(responseTimeout) });
  return response.json();
}

/**
 * follow calls show with each update from the server, until signal is aborted. If the connection is lost, it calls lost and
 * reconnects.
 * @param {string} path
 * @param {AbortSignal} signal
 * @param {(update: Update) => void} show
 * @param {(error: unknown) => void} lost
 */
export async function follow(path, signal, show, lost) {
  while (!signal.aborted) {
    try {
      await read(path, signal, show);
    } catch (error) {
      if (!signal.aborted) lost(error);
    }
    await new Promise((done) => setTimeout(done, pause));
  }
}

/**
 * @param {string} path
 * @param {AbortSignal} signal
 * @param {(update: Update) => void} show
 */
async function read(path, signal, show) {
  const silent = new AbortController();
  let timer = setTimeout(() => silent.abort(), silence);
  try {
    const response = await send(path, { signal: AbortSignal.any([signal, silent.signal]) });
    if (!response.body) throw new Error("empty response");
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = ""; ; ) {
      const { done, value } = await reader.read();
      if (done) throw new Error("connection closed");
      clearTimeout(timer);
      timer = setTimeout(() => silent.abort(), silence);
      const lines = (rest + value).split("\n");
      rest = lines.pop() ?? "";
      for (const line of lines) show(JSON.parse(line));
    }
  } finally {
    clearTimeout(timer);
  }
}
