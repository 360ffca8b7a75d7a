// The details of one lock, and the revocation dialog.

import { attributionOf, el, fill, plain, since, table } from "./dom.js";
import { ask } from "./server.js";

const again = 2_000; // milliseconds; pods and events change although the lock does not

const byId = (id) => document.getElementById(id);

let asked = {}; // namespace, lock and owner
let close = "#"; // the target of the Close link
let opener; // the link that gets the focus after closing
let timer;
let said = ""; // the result of the last revocation

// showDetails shows a lock, or none, and keeps it up to date.
export function showDetails({ namespace, lock, owner = "" }, linkToClose) {
  close = linkToClose;
  if (namespace === asked.namespace && lock === asked.lock && owner === asked.owner) return;
  if (lock) opener = document.activeElement;
  asked = { namespace, lock, owner };
  said = "";
  const place = byId("details");
  place.hidden = !lock;
  document.title = lock ? plain(`${lock} - DistLock`) : "DistLock";
  if (lock) {
    place.setAttribute("aria-label", plain(`Lock ${lock}`));
    fill(place, heading(), el("p", {}, "Loading…"));
    place.focus({ preventScroll: true });
    place.scrollTop = 0;
    if (place.getBoundingClientRect().top < 0) place.scrollIntoView(); // in a narrow window, it takes the place of the list
  } else opener?.focus();
  read();
}

async function read() {
  clearTimeout(timer);
  const now = asked;
  if (!now.lock) return;
  if (!document.hidden) {
    const parts = await ask(`lock?${new URLSearchParams(now)}`).then((answer) => answer.json()).then(draw)
      .catch((error) => [el("p", { class: "problem sentence" }, error.message)]);
    if (now !== asked) return; // the selection has changed
    fill(byId("details"), heading(), el("p", { role: "status" }, said), parts);
  }
  clearTimeout(timer);
  timer = setTimeout(read, again);
}

function heading() {
  return el("header", {}, el("h2", {}, asked.lock), el("span", { class: "faint" }, `in namespace ${asked.namespace}`), el("a", { href: close }, "Close"));
}

function draw(d) {
  return [
    d.answer ? el("p", { class: "answer" }, d.answer) : undefined,
    d.holders.length === 0 || d.paused ? el("p", { class: d.paused && "answer" }, `The lock is ${d.state}.`) : undefined,
    d.problems.map((p) => el("p", { class: "problem" }, `${p.message}. ${p.remedy}`)),
    d.missing.map((what) => el("p", { class: "problem sentence" }, what)),
    d.holders.length > 0 ? drawHolders(d) : undefined,
    d.waiting > 0 ? drawQueue(d) : el("p", {}, "No waiters."),
    d.holders.length > 0 ? drawAdvice(d) : undefined,
    el("h3", {}, "Timeline"),
    el("div", { class: "picture" }, el("img", { src: pictureOf(d.picture), alt: "Timeline chart. A text version follows." })),
    d.notRecorded.map((what) => el("p", { class: "faint" }, what)),
    el("details", {}, el("summary", {}, "Text version"), el("ul", {}, d.turns.map((turn) => el("li", {}, turn)))),
    d.cronJobs.length > 0 ? [el("h3", {}, "Used by"), definitions(d.cronJobs)] : undefined,
    el("h3", {}, "Events"),
    d.events.length > 0 ? drawEvents(d) : el("p", { class: "faint" }, "No events that you can read. By default, Kubernetes keeps them for an hour."),
    el("details", {}, el("summary", {}, "Settings"), definitions(d.settings)),
  ];
}

const definitions = (all) => el("dl", {}, all.map((s) => [el("dt", {}, s.name), el("dd", {}, s.value)]));

// marked returns the attributes of the selected row.
const marked = (is) => (is ? { class: "chosen", "aria-current": "true" } : {});

let picture = {}; // the one that is shown

// pictureOf returns an address for an SVG. As an image, that can neither run anything nor change the page.
function pictureOf(svg) {
  if (svg !== picture.svg) {
    const old = picture.url;
    if (old) setTimeout(() => URL.revokeObjectURL(old), 10_000); // it is shown until the new one is there
    picture = { svg, url: URL.createObjectURL(new Blob([svg], { type: "image/svg+xml" })) };
  }
  return picture.url;
}

function drawHolders(d) {
  const rows = d.holders.map((h) =>
    el("li", { "data-key": h.owner + h.token, ...marked(h.owner === asked.owner) },
      el("strong", {}, h.summary), h.revoked ? el("span", { class: "problem" }, " (revoked)") : undefined,
      attributionOf(h.attribution),
      el("p", {}, "Held for ", since(h.since), `${h.person === h.name ? "" : ` as ${h.name}`}, with token ${h.token}. ${h.mode}.`),
      h.outlook ? el("p", { class: "sentence" }, `${h.outlook}.`) : undefined,
      h.revoked || d.noRevoke ? undefined
        : el("button", { type: "button", class: "danger", "data-owner": h.owner, "data-token": h.token, "data-name": h.person, "data-effect": h.revoking, "data-job": h.isJob && "true" }, `Revoke the hold of ${h.person}`)));
  return [el("h3", {}, "Holders"), el("ul", { class: "holders" }, rows), d.noRevoke ? el("p", { class: "faint" }, d.noRevoke) : undefined];
}

function drawQueue(d) {
  const rows = d.queue.map((w) =>
    el("tr", { "data-key": w.owner, ...marked(w.owner === asked.owner) },
      el("td", { class: "number" }, w.place || "-"),
      el("th", { scope: "row" }, w.name, attributionOf(w.attribution), w.note ? el("p", { class: "faint" }, w.note) : undefined),
      el("td", {}, w.mode),
      el("td", { class: "time" }, w.since ? since(w.since) : "")));
  const more = d.waiting > d.queue.length ? el("p", {}, `${(d.waiting - d.queue.length).toLocaleString()} more are waiting. Search for a name to see its position.`) : undefined;
  return [table("queue", `${d.waiting.toLocaleString()} waiting`, { Position: "number", Waiter: "", Mode: "mode", Waiting: "time" }, rows), more];
}

function drawAdvice(d) {
  return el("details", {}, el("summary", {}, "Troubleshooting"),
    el("ol", {},
      el("li", {}, "Check the controller, the gate and the holders: ", el("code", {}, `kubectl distlock doctor -n ${d.namespace}`)),
      el("li", {}, "Read the holder's log. If it is hung, revoke its hold."),
      el("li", {}, "If a pod does not terminate, check its grace period, finalizers and node. The lock stays held because the pod might still write.")));
}

function drawEvents(d) {
  return el("ul", { class: "events" }, d.events.map((e) =>
    el("li", { class: [e.asked && "chosen", e.warning && "warning"].filter(Boolean).join(" ") || undefined },
      since(e.time), " ", el("strong", {}, e.reason), ` ${e.about}: ${e.message}`)));
}

let hold; // the hold in the confirmation dialog

byId("details").addEventListener("click", ({ target }) => {
  const button = target.closest("button[data-owner]");
  if (!button) return;
  const { owner, token, name, effect, job } = button.dataset;
  hold = { namespace: asked.namespace, lock: asked.lock, owner, token };
  byId("question").textContent = plain(`Revoke the hold of ${name} on ${asked.lock}?`);
  byId("effect").textContent = effect;
  byId("fail").hidden = !job;
  byId("confirm").showModal();
});

byId("keep").addEventListener("click", () => byId("confirm").close());

byId("revoke").addEventListener("click", () => revoke(false));
byId("fail").addEventListener("click", () => revoke(true));

async function revoke(fail) {
  byId("confirm").close();
  try {
    said = (await (await ask("revoke", { method: "POST", body: JSON.stringify({ ...hold, fail }) })).json()).next;
  } catch (error) {
    said = error.status ? `Nothing was revoked: ${error.message}`
      : `kubectl distlock ui did not respond, so the hold may have been revoked. The current state is shown below. (${error.message})`;
  }
  const now = said;
  setTimeout(() => {
    if (said === now) said = "";
  }, 60_000); // by then, the page shows the result
  byId("details").focus();
  read();
}
