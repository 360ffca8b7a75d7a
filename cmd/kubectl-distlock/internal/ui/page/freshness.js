// Whether the page is up to date. Each update says for how long its data counts as current. Without a further update, that time
// runs out, whether or not anything reports an error.

import { notResponding, Refusal } from "./server.js";

/** @import { Update } from "../view.d.ts" */

const firstDataTimeout = 10_000; // milliseconds for which the page is only connecting
const lateUpdate = 3_000; // milliseconds without an update, after which the server is blamed
const maxDetailsAge = 14_000; // milliseconds; it allows for two slow responses, and the pause between them

const serverIsDown = `${notResponding}. If it has exited, restart it and open the new URL.`;

// These times are by the browser's clock, in milliseconds.
let lastHeard = Date.now();
let connectingUntil = lastHeard + firstDataTimeout;
let currentUntil = 0;
/** @type {number | undefined} */
let confirmed;
let returningUntil = 0;
/** @type {number | undefined} */
let detailsRequested; // undefined unless the details of a lock are shown

let failure = "";

/** @param {Update} update */
export function recordUpdate(update) {
  lastHeard = Date.now();
  currentUntil = lastHeard + update.currentFor;
  confirmed = update.age === null ? undefined : lastHeard - update.age;
  failure = update.failure;
  if (confirmed !== undefined || failure) connectingUntil = 0;
}

/**
 * recordDetails records when the details that are shown were requested. No update confirms them, because they are polled.
 * @param {number | undefined} requested
 */
export function recordDetails(requested) {
  detailsRequested = requested;
}

/** recordReturn gives the server time for an update and for the details. A hidden tab gets neither. */
export function recordReturn() {
  returningUntil = Date.now() + lateUpdate;
  connectingUntil = Math.max(connectingUntil, returningUntil);
}

/** @param {unknown} error */
export function recordLoss(error) {
  currentUntil = 0;
  connectingUntil = 0;
  failure = error instanceof Refusal ? error.message : serverIsDown;
}

/**
 * freshness returns the label for the page's data. Unless that is current or still loading, it also returns why.
 * @returns {{ label: string, why?: string, confirmed?: number }}
 */
export function freshness() {
  const now = Date.now();
  if (now < currentUntil) {
    if (now - (detailsRequested ?? now) < maxDetailsAge) return { label: "Live" };
    if (now < returningUntil) return { label: "Connecting" };
    return { label: "Not up to date", why: "The details of this lock are slow to load.", confirmed: detailsRequested };
  }
  if (now < connectingUntil) return { label: "Connecting" };
  const isSilent = now - lastHeard > lateUpdate;
  const wasReported = currentUntil === 0 && failure !== "";
  if (isSilent && !wasReported) return { label: "Not up to date", why: serverIsDown, confirmed };
  return { label: "Not up to date", why: failure || "The API server has not responded.", confirmed };
}
