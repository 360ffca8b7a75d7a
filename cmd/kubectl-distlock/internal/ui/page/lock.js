// The details of one lock, and of the selected request.

import { linkTo } from "./address.js";
import { confirmRevocation } from "./confirm.js";
import { advice, attributionOf, breakable, byId, el, fill, plain, section, since, table } from "./dom.js";
import { recordDetails } from "./freshness.js";
import { ask, notResponding, Refusal } from "./server.js";

/** @import { Address } from "./address.js" */
/** @import { Child } from "./dom.js" */
/** @import { Details, Holder, Setting, Workload } from "../view.d.ts" */

const again = 2_000; // milliseconds; pods and events change although the lock does not

let asked = { namespace: "", lock: "", owner: "" };
/** @type {Element | null} */
let opener = null; // the link that gets the focus after closing
let timer = 0;
/** @type {{ details: Details, requested: number } | undefined} */
let last; // the details of asked that are shown
let sentRequests = 0;
let shownRequest = 0; // the number of the latest request whose response was handled

/**
 * showDetails shows a lock, or none, and keeps it up to date.
 * @param {Address} address
 */
export function showDetails({ namespace = "", lock = "", owner = "" }) {
  if (namespace === asked.namespace && lock === asked.lock && owner === asked.owner) return;
  const place = byId("details");
  if (lock && !place.contains(document.activeElement)) opener = document.activeElement;
  asked = { namespace, lock, owner };
  last = undefined;
  recordDetails(undefined);
  place.hidden = !lock;
  document.title = lock ? plain(`${lock} - DistLock`) : "DistLock";
  if (lock) {
    place.setAttribute("aria-label", plain(`Lock ${lock}`));
    fill(place, heading(), el("p", {}, "Loading…"));
    place.focus({ preventScroll: true });
    place.scrollTop = 0;
    if (place.getBoundingClientRect().top < 0) place.scrollIntoView(); // in a narrow window, it takes the place of the list
  } else if (opener instanceof HTMLElement) opener.focus();
  read();
}

async function read() {
  clearTimeout(timer);
  const now = asked;
  if (!now.lock) return;
  if (!document.hidden) {
    const requested = Date.now();
    const number = ++sentRequests;
    const response = await ask(`lock?${new URLSearchParams(now)}`).then(
      (details) => ({ details: /** @type {Details} */ (details) }),
      (/** @type {unknown} */ error) => ({ error }));
    if (now !== asked || number < shownRequest) return; // the selection has changed, or a later response came first
    shownRequest = number;
    show(response, requested);
  }
  clearTimeout(timer);
  timer = setTimeout(read, again);
}

/**
 * show shows a response. During an outage, it keeps the last good details instead.
 * @param {{ details: Details } | { error: unknown }} response
 * @param {number} requested
 */
function show(response, requested) {
  const isOutage = "details" in response ? response.details.stale : !(response.error instanceof Refusal && response.error.isFromCluster);
  if (isOutage && last && !last.details.stale) {
    const age = el("p", { class: "problem" }, "These details are ", since(new Date(last.requested).toISOString()), " old.");
    fill(byId("details"), heading(), age, draw(last.details));
    recordDetails(last.requested);
    return;
  }
  last = "details" in response ? { details: response.details, requested } : undefined;
  fill(byId("details"), heading(), "details" in response ? draw(response.details) : drawFailure(response.error));
  recordDetails(requested);
}

document.addEventListener("visibilitychange", read);

/** @param {unknown} error */
function drawFailure(error) {
  return el("p", { class: "problem sentence" }, error instanceof Refusal ? error.message : `This lock cannot be shown, because ${notResponding}.`);
}

function heading() {
  const close = linkTo({ namespace: "", lock: "", owner: "" });
  return el("header", {}, el("h2", {}, asked.lock), el("span", { class: "faint" }, `in namespace ${asked.namespace}`), el("a", { href: close }, "Close"));
}

/**
 * @param {Details} d
 * @returns {Child}
 */
function draw(d) {
  const summary = [
    d.workload ? drawWorkload(d.workload) : undefined,
    d.answer ? el("div", { class: "answer" }, d.answer.split("\n").map((line) => el("p", {}, line))) : undefined,
    d.problems.map((p) => el("p", { class: "problem" }, advice({ text: `${p.message}. ${p.remedy}`, command: p.command }))),
    d.missing.map((what) => el("p", { class: "problem sentence" }, what)),
    d.workload?.runs.length ? drawRuns(d.workload) : undefined,
  ];
  return [summary, d.absent ? el("p", {}, d.absent) : drawLock(d)];
}

/** @param {Workload} w */
const drawWorkload = (w) => el("div", { class: "answer" }, definitions(w.fields), w.advice.map((a) => el("p", {}, advice(a))));

/** @param {Workload} w */
function drawRuns(w) {
  const rows = w.runs.map((run) =>
    el("tr", { "data-key": run.owner },
      el("th", { scope: "row" }, el("a", { href: linkTo({ owner: run.owner }) }, breakable(run.name))),
      el("td", {}, run.state),
      el("td", { class: "time" }, since(run.since))));
  const caption = w.allRuns > rows.length ? `The latest ${rows.length} of ${w.allRuns.toLocaleString()} runs` : "Runs";
  return table("runs", caption, { Name: "", State: "", Age: "time" }, rows);
}

/** @param {Details} d */
function drawBusyKeys(d) {
  if (d.allBusyKeys === 0) return el("p", {}, "No key is held or waited for.");
  const rows = d.busyKeys.map((l) =>
    el("tr", { "data-key": l.name },
      el("th", { scope: "row" }, el("a", { href: linkTo({ lock: l.name, owner: "" }) }, breakable(l.name)), l.key ? el("span", { class: "faint" }, ` key ${l.key}`) : undefined),
      el("td", {}, breakable(l.holder)),
      el("td", { class: "number" }, l.waiting > 0 ? l.waiting.toLocaleString() : "")));
  const caption = d.allBusyKeys > rows.length ? `The first ${rows.length} of ${d.allBusyKeys.toLocaleString()} busy keys` : "Busy keys";
  return table("keys", caption, { Lock: "", Holder: "", Waiting: "number" }, rows);
}

/** @param {Details} d */
function drawLock(d) {
  return [
    d.holders.length === 0 || d.paused ? el("p", { class: d.paused && "answer" }, `The lock is ${d.state}.`) : undefined,
    d.blocked ? el("p", { class: "problem" }, `It is blocked: ${d.blocked}.`) : undefined,
    d.isParent ? drawBusyKeys(d) : undefined,
    d.holders.length > 0 ? drawHolders(d) : undefined,
    d.queue.length > 0 ? drawQueue(d) : undefined,
    d.queue.length === 0 && !d.isParent ? el("p", {}, "No waiters.") : undefined,
    d.holders.some((h) => !h.claimGone && !h.resume) ? drawAdvice(d) : undefined,
    el("h3", {}, "Timeline"),
    el("div", { class: "picture" }, drawPicture("wide", d.picture), drawPicture("narrow", d.narrowPicture)),
    d.omitted ? el("p", { class: "faint" }, advice(d.omitted)) : undefined,
    d.notRecorded.map((what) => el("p", { class: "faint" }, what)),
    section({ key: "turns", title: "Text version" }, el("ul", {}, d.turns.map((turn) => el("li", {}, turn)))),
    d.cronJobs.length > 0 ? [el("h3", {}, "Used by"), definitions(d.cronJobs)] : undefined,
    el("h3", {}, "Events"),
    d.events.length > 0 ? drawEvents(d) : el("p", { class: "faint" }, "No events that you can read. By default, Kubernetes keeps them for an hour."),
    section({ key: "settings", title: "Settings" }, definitions(d.settings)),
  ];
}

/** @param {Setting[]} all */
const definitions = (all) => el("dl", {}, all.map((s) => [el("dt", {}, s.name), el("dd", {}, s.value)]));

/**
 * marked returns the attributes of the selected row.
 * @param {boolean} is
 */
const marked = (is) => (is ? { class: "chosen", "aria-current": "true" } : {});

/** @type {Map<string, { svg: string, url: string }>} */
const pictures = new Map(); // the ones that are shown, by layout

/**
 * drawPicture shows an SVG as an image, which can neither run anything nor change the page. The style selects one layout.
 * @param {"wide" | "narrow"} layout
 * @param {string} svg
 */
function drawPicture(layout, svg) {
  let picture = pictures.get(layout);
  if (picture?.svg !== svg) {
    const old = picture?.url;
    if (old) setTimeout(() => URL.revokeObjectURL(old), 10_000); // it is shown until the new one is there
    picture = { svg, url: URL.createObjectURL(new Blob([svg], { type: "image/svg+xml" })) };
    pictures.set(layout, picture);
  }
  return el("img", { class: layout, src: picture.url, alt: "Timeline chart. A text version follows." });
}

/** @param {Details} d */
function drawHolders(d) {
  const rows = d.holders.map((h) =>
    el("li", { "data-key": h.owner + h.token, ...marked(h.owner === asked.owner) },
      el("strong", {}, h.summary), h.revoked ? el("span", { class: "problem" }, " (revoked)") : undefined,
      attributionOf(h.attribution),
      el("p", {}, "Held for ", since(h.since), `${h.person === h.name ? "" : ` as ${h.name}`}, with token ${h.token}. ${h.mode}.`),
      h.outlook ? el("p", { class: "sentence" }, `${h.outlook}.`) : undefined,
      h.resume ? el("p", {}, advice(h.resume)) : undefined,
      h.resume || h.revoked || h.claimGone || d.noRevoke ? undefined
        : el("button", { type: "button", class: "danger", "data-holder": JSON.stringify(h) }, `Revoke the hold of ${h.person}`)));
  return [el("h3", {}, "Holders"), el("ul", { class: "holders" }, rows), d.noRevoke ? el("p", { class: "faint" }, d.noRevoke) : undefined];
}

/** @param {Details} d */
function drawQueue(d) {
  const rows = d.queue.flatMap((w) => {
    const row = el("tr", { "data-key": w.owner, ...marked(w.owner === asked.owner) },
      el("td", { class: "number" }, w.place || "-"),
      el("th", { scope: "row" }, breakable(w.name)),
      el("td", {}, w.mode),
      el("td", { class: "time" }, w.since ? since(w.since) : ""));
    const notes = [attributionOf(w.attribution), w.note ? el("p", { class: "faint" }, w.note) : undefined, w.resume ? el("p", {}, advice(w.resume)) : undefined];
    if (!notes.some(Boolean)) return [row];
    return [row, el("tr", { "data-key": `notes on ${w.owner}`, class: "notes" }, el("td", {}), el("td", { colspan: "3" }, notes))];
  });
  const more = d.moreWaiting > 0 ? el("p", {}, `${d.moreWaiting.toLocaleString()} more are waiting. Search for a name to see its position.`) : undefined;
  return [table("queue", d.queueTitle, { Position: "number", Waiter: "", Mode: "mode", Waiting: "time" }, rows), more];
}

/** @param {Details} d */
function drawAdvice(d) {
  return section({ key: "advice", title: "Troubleshooting" },
    el("ol", {},
      el("li", {}, advice({ text: "Check the controller, the gate and the holders:", command: d.doctor })),
      el("li", {}, "Read the holder's log. If it is hung, revoke its hold."),
      el("li", {}, "If a pod does not terminate, check its grace period, finalizers and node. The lock stays held because the pod might still write.")));
}

/** @param {Details} d */
function drawEvents(d) {
  return el("ul", { class: "events" }, d.events.map((e) =>
    el("li", { class: [e.asked && "chosen", e.warning && "warning"].filter(Boolean).join(" ") || undefined },
      since(e.time), " ", el("strong", {}, e.reason), ` ${e.about}: ${e.message}`)));
}

byId("details").addEventListener("click", ({ target, detail }) => {
  const button = target instanceof Element && target.closest("button[data-holder]");
  if (!(button instanceof HTMLElement) || detail > 1) return; // the first click may have closed the dialog
  const holder = /** @type {Holder} */ (JSON.parse(button.dataset.holder ?? ""));
  confirmRevocation({ namespace: asked.namespace, lock: asked.lock, holder }, read);
});
