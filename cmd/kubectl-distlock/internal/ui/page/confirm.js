// The dialog that confirms a revocation.

import { byId, plain } from "./dom.js";

const doubleClickTime = 500; // milliseconds; a touch screen may not count its taps

const dialog = /** @type {HTMLDialogElement} */ (byId("confirm"));

let opened = 0;
/** @type {(fail: boolean) => void} */
let revoke;

/**
 * confirmRevocation opens the dialog, and calls confirmed if the user chooses to revoke.
 * @param {{ question: string, effect: string, isJob: boolean }} text
 * @param {(fail: boolean) => void} confirmed
 */
export function confirmRevocation({ question, effect, isJob }, confirmed) {
  byId("question").textContent = plain(question);
  byId("effect").textContent = effect;
  byId("fail").hidden = !isJob;
  revoke = confirmed;
  opened = performance.now();
  dialog.showModal();
}

/**
 * belongsToOpening reports whether a click continues the one that opened the dialog, which can put any button under the
 * pointer. A key has the detail 0.
 * @param {MouseEvent} click
 */
function belongsToOpening(click) {
  return click.detail > 1 || (click.detail === 1 && click.timeStamp - opened < doubleClickTime);
}

for (const id of ["keep", "revoke", "fail"]) {
  byId(id).addEventListener("click", (click) => {
    if (belongsToOpening(click)) return;
    dialog.close();
    if (id !== "keep") revoke(id === "fail");
  });
}

// The dialog is about a lock that the page then no longer shows.
addEventListener("hashchange", () => dialog.close());
addEventListener("pagehide", () => dialog.close());
