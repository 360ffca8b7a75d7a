// The dialog that confirms a revocation, sends it, and shows its result.

import { advice, byId, el, fill } from "./dom.js";
import { ask, Refusal } from "./server.js";

/** @import { Child } from "./dom.js" */
/** @import { Forecast, Holder, Revocation } from "../view.d.ts" */

/** @typedef {{ namespace: string, lock: string, holder: Holder }} Hold */
/** @typedef {"asking" | "waiting" | "finished"} Step */

const doubleClickTime = 500; // milliseconds; a touch screen may not count its taps

const dialog = /** @type {HTMLDialogElement} */ (byId("confirm"));

/** @type {Hold} */
let hold;
/** @type {() => void} */
let onResult;
/** @type {Step} */
let step = "asking";
let stepBegan = 0;

/**
 * confirmRevocation opens the dialog. If the user chooses to revoke, it calls finished once the result is known.
 * @param {Hold} selected
 * @param {() => void} finished
 */
export function confirmRevocation(selected, finished) {
  hold = selected;
  onResult = finished;
  const { namespace, holder } = hold;
  fill(byId("hold"),
    el("strong", {}, holder.summary),
    el("p", { class: "faint" }, `Held${holder.person === holder.name ? "" : ` as ${holder.name},`} with token ${holder.token}. The lock is in namespace ${namespace}.`));
  showEffects(holder.revoking);
  show("asking", "");
}

/**
 * showEffects says what each button does.
 * @param {Forecast} forecast
 */
function showEffects(forecast) {
  /** @type {(button: string, effect: Child) => Child} */
  const effectOf = (button, effect) => el("p", {}, el("strong", {}, `${byId(button).textContent}: `), effect);
  fill(byId("effect"),
    forecast.caution ? el("p", { class: "problem" }, forecast.caution) : undefined,
    forecast.failing ? [effectOf("revoke", advice(forecast)), effectOf("fail", forecast.failing)] : el("p", {}, advice(forecast)));
}

/**
 * show opens the dialog at a step.
 * @param {Step} next
 * @param {Child} result
 */
function show(next, result) {
  step = next;
  stepBegan = performance.now();
  const isAsking = step === "asking";
  const subject = `hold of ${hold.holder.person} on ${hold.holder.revoking.locks}`;
  fill(byId("question"), isAsking ? `Revoke the ${subject}?` : `The ${subject}`);
  fill(byId("result"), result || undefined);
  byId("effect").hidden = !isAsking;
  byId("keep").hidden = !isAsking;
  byId("revoke").hidden = !isAsking;
  byId("fail").hidden = !isAsking || !hold.holder.isJob;
  byId("dismiss").hidden = step !== "finished";
  if (!dialog.open) dialog.showModal();
  byId({ asking: "keep", waiting: "result", finished: "dismiss" }[step]).focus();
}

/** @param {boolean} fail whether a Job fails instead of queueing again */
async function revoke(fail) {
  show("waiting", "Revoking…");
  const { namespace, lock, holder } = hold;
  const body = JSON.stringify({ namespace, lock, owner: holder.owner, token: holder.token, fail, forecast: holder.revoking.text });
  try {
    const response = /** @type {Revocation} */ (await ask("revoke", { method: "POST", body }));
    if ("revoking" in response) askAgain(response.revoking);
    else show("finished", advice(response.next));
  } catch (error) {
    show("finished", explain(error));
  }
  onResult();
}

/** @param {Forecast} revoking the forecast that has replaced the confirmed one */
function askAgain(revoking) {
  hold = { ...hold, holder: { ...hold.holder, revoking } };
  showEffects(revoking);
  show("asking", "Nothing was revoked, because the effect has changed since you were asked. Read it again before you confirm.");
}

/** @param {unknown} error */
function explain(error) {
  if (error instanceof Refusal && !error.isFromProxy) return `Nothing was revoked: ${error.message}`;
  const cause = error instanceof Refusal ? error.message : "kubectl distlock ui did not respond";
  return `The result is unknown, because ${cause}. The hold may have been revoked. If the lock does not show that, the request can still take effect later.`;
}

/**
 * continuesEarlierClick reports whether a click continues the one that began this step, which can put any button under the
 * pointer. A key has the detail 0.
 * @param {MouseEvent} click
 */
function continuesEarlierClick(click) {
  return click.detail > 1 || (click.detail === 1 && click.timeStamp - stepBegan < doubleClickTime);
}

const actions = { keep: () => dialog.close(), revoke: () => revoke(false), fail: () => revoke(true), dismiss: () => dialog.close() };
for (const [id, act] of Object.entries(actions)) {
  byId(id).addEventListener("click", (click) => {
    if (!continuesEarlierClick(click)) act();
  });
}

dialog.addEventListener("keydown", (key) => {
  const wouldDismissResult = key.key === "Enter" && key.repeat;
  const wouldHideResult = key.key === "Escape" && step === "waiting";
  if (wouldDismissResult || wouldHideResult) key.preventDefault();
});

dialog.addEventListener("close", () => {
  if (dialog.open) return; // it was opened again before this event
  if (step === "waiting") dialog.showModal(); // a browser can close it without a key
  else if (step === "finished") byId("details").focus({ preventScroll: true }); // a revoked hold has no button to return to
});

// The question is about a lock that the page then no longer shows.
for (const leaving of ["hashchange", "pagehide"]) {
  addEventListener(leaving, () => {
    if (step === "asking") dialog.close();
  });
}
