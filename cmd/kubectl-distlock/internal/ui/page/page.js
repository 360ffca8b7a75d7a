// The overview of the locks.

import { follow } from "./server.js"; // first, because it removes the secret from the address
import { linkTo, shown } from "./address.js";
import { advice, attributionOf, breakable, byId, el, fill, linkOf, plain, section, since, table } from "./dom.js";
import { freshness, recordLoss, recordReturn, recordUpdate } from "./freshness.js";
import { showDetails } from "./lock.js";

/** @import { Address } from "./address.js" */
/** @import { Problem, View } from "../view.d.ts" */

const pageSize = 100; // as the server has it
const typing = 200; // milliseconds from the last key to the search

const form = /** @type {HTMLFormElement} */ (byId("query"));
const searchField = /** @type {HTMLInputElement} */ (byId("search"));
const showField = /** @type {RadioNodeList} */ (form.elements.namedItem("show"));

/** @type {View} */
let view; // the last one; undefined until the first update
let searched = ""; // the search that view answers; the address can already have the next one
let following = { path: "", stop: new AbortController() };

function draw() {
  const many = view.namespace === "";
  byId("where").textContent = plain(`${many ? "All namespaces" : `Namespace ${view.namespace}`} · ${view.server} · Times in ${view.zone}`);
  for (const [id, n] of Object.entries(counts())) byId(id).textContent = n.toLocaleString();
  const now = shown();
  fill(byId("requests"), view.found > 0 ? drawRequests(now) : undefined);
  fill(byId("locks"), view.locks.length > 0 ? drawLocks(many, now) : undefined, drawPager(now));
  const [first, second] = view.namesLock ? [byId("locks"), byId("requests")] : [byId("requests"), byId("locks")];
  if (first.nextElementSibling !== second) first.after(second);
  drawTrouble();
}

/** @returns {Record<string, number>} the number of locks for each value of show */
const counts = () => ({ all: view.all, held: view.held, waited: view.waited });

/** @param {string} search */
function summary(search) {
  if (view.reading) return freshness().why ? "The locks cannot be read." : "Loading locks…";
  const one = view.namespace !== "";
  const where = one ? `in namespace ${view.namespace}` : "in any namespace";
  const elsewhere = one ? " To see all namespaces, restart with -A." : "";
  if (!search && view.found > 0) return `There are no locks ${where}, but there are requests for locks.${elsewhere}`;
  if (!search) return view.all === 0 ? advice({ text: `There are no locks ${where}.${elsewhere} To create one:`, command: view.create }) : "";
  if (view.all + view.found > 0) return `Found ${count(view.found, "request", "requests")} and ${count(view.all, "lock", "locks")}${one ? ` ${where}` : ""}.`;
  return `No lock, holder, waiter or CronJob ${where} matches.${elsewhere} For a deleted Job, see the timeline of its lock. A Job or CronJob that requests no lock is not listed.`;
}

/**
 * @param {number} n
 * @param {string} one
 * @param {string} many
 */
const count = (n, one, many) => `${n.toLocaleString()} ${n === 1 ? one : many}`;

/** @param {Address} now */
function drawRequests(now) {
  const rows = view.requests.map((r) => {
    const chosen = r.owner === now.owner && r.namespace === now.namespace && r.lock === now.lock;
    return el("tr", { "data-key": `${r.namespace}/${r.lock}/${r.owner}`, class: chosen && "chosen" },
      el("th", { scope: "row" },
        el("a", { href: linkTo({ namespace: r.namespace, lock: r.lock, owner: r.owner }), "aria-current": chosen && "true" }, breakable(r.name)),
        r.runOf ? el("p", { class: "faint" }, "Run of ", breakable(r.runOf)) : undefined,
        attributionOf(r.attribution)),
      el("td", {}, r.namespace !== view.namespace ? [`${r.namespace}/`, el("wbr", {})] : undefined, breakable(r.lock)),
      el("td", {}, breakable(r.state)),
      el("td", { class: "time" }, known(r.since)));
  });
  const more = view.found > view.requests.length ? el("p", {}, `Showing the latest ${view.requests.length} of ${view.found.toLocaleString()}. Refine the search to see others.`) : undefined;
  return [table("requests", "Requests", { Name: "name", Lock: "lock", State: "", Since: "time" }, rows), more];
}

/** @param {string | null} time */
const known = (time) => (time && !time.startsWith("0001-") ? since(time) : "");

/**
 * @param {boolean} many
 * @param {Address} now
 */
function drawLocks(many, now) {
  const rows = view.locks.map((l) => {
    const chosen = l.namespace === now.namespace && l.name === now.lock && !now.owner;
    return el("tr", { "data-key": `${l.namespace}/${l.name}`, class: `${l.holder ? "held" : "free"}${chosen ? " chosen" : ""}` },
      el("th", { scope: "row" },
        many ? [el("span", { class: "faint" }, `${l.namespace}/`), el("wbr", {})] : undefined,
        el("a", { href: linkTo({ namespace: l.namespace, lock: l.name, owner: "" }), "aria-current": chosen && "true" }, breakable(l.name)),
        l.key ? el("span", { class: "faint" }, ` key ${l.key}`) : undefined),
      el("td", { class: "state" }, el("span", { class: l.hasProblem ? "problem" : l.state === "Free" && "faint" }, l.state, l.hasProblem ? " ⚠" : undefined),
        l.permits ? el("p", { class: "faint" }, l.exclusive ? "Exclusive" : `${l.permits} permits`) : undefined),
      el("td", {}, l.holder ? breakable(l.holder) : undefined, linkOf(l.attribution), l.heldBack ? el("p", { class: "faint" }, "Held back: ", breakable(l.heldBack)) : undefined),
      el("td", { class: "time" }, known(l.since)),
      el("td", { class: "number" }, l.waiting > 0 ? el("strong", {}, l.waiting.toLocaleString()) : ""),
      el("td", { class: "time longest" }, known(l.waitingSince)),
      el("td", { class: "time ends" }, l.ends));
  });
  return table("locks", "Locks", { Lock: "name", State: "state", Holder: "", Held: "time", Waiting: "number", "Longest wait": "time longest", Ends: "time ends" }, rows);
}

/** @param {Address} now */
function drawPager(now) {
  const all = counts()[now.show ?? "all"] ?? view.all;
  if (all <= pageSize) return undefined;
  /** @type {(from: number, text: string) => Node} */
  const to = (from, text) =>
    from < 0 || from >= all ? el("span", { class: "faint" }, text) : el("a", { "data-key": text, href: linkTo({ from: String(from) }) }, text);
  return el("nav", { "data-key": "pager", "aria-label": "Pages of locks" },
    to(view.from - pageSize, "Previous"),
    el("span", {}, `${(view.from + 1).toLocaleString()} to ${(view.from + view.locks.length).toLocaleString()} of ${all.toLocaleString()}`),
    to(view.from + pageSize, "Next"));
}

const narrow = matchMedia("(max-width: 36rem)");

/**
 * drawProblems lists the locks that need attention. A narrow window shows only their names until the user opens it.
 * @param {Problem[]} problems
 */
function drawProblems(problems) {
  /** @param {Problem} p */
  const link = (p) => (p.exists ? el("a", { "data-key": `${p.namespace}/${p.lock}`, href: linkTo({ namespace: p.namespace, lock: p.lock, owner: "" }) }, p.lock) : p.lock);
  const locks = [...new Map(problems.map((p) => [`${p.namespace}/${p.lock}`, p])).values()];
  const title = [`${count(problems.length + view.moreProblems, "problem", "problems")}: `, locks.map((p, i) => [i > 0 ? ", " : undefined, link(p)])];
  return section({ key: "problems", title, openAtFirst: !narrow.matches },
    problems.map((p) => el("p", {}, advice(p))),
    view.moreProblems > 0 ? el("p", {}, advice({ text: `To see ${view.moreProblems} more:`, command: view.doctor })) : undefined);
}

// drawTrouble reports stale or missing data.
function drawTrouble() {
  const { label, why, confirmed } = freshness();
  const age = confirmed === undefined ? undefined : ["Last updated ", since(new Date(confirmed).toISOString()), " ago. "];
  const cause = why?.replace(/^(the|your) /, (word) => word.charAt(0).toUpperCase() + word.slice(1));
  fill(byId("stale"), why ? el("p", {}, age, cause) : undefined);
  fill(byId("problems"), view?.missing.map((what) => el("p", {}, what)), view?.problems?.length ? drawProblems(view.problems) : undefined);
  fill(byId("live"), label);
  fill(byId("found"), view ? summary(searched) : undefined);
  document.body.classList.toggle("old", Boolean(why));
  document.body.classList.toggle("live", label === "Live");
}

// update renders the state in the URL.
function update() {
  const now = shown();
  if (view) draw();
  showDetails(now);
  const path = `view?${new URLSearchParams({ search: now.search ?? "", show: now.show ?? "", from: now.from ?? "0" })}`;
  if (path === following.path && !document.hidden) return;
  following.stop.abort();
  following.path = "";
  if (document.hidden) return; // a browser has few connections for all its tabs
  following = { path, stop: new AbortController() };
  follow(path, following.stop.signal, (next) => {
    recordUpdate(next);
    view = next.view ?? view;
    if (next.view) {
      searched = now.search ?? "";
      draw();
    } else {
      drawTrouble();
    }
  }, (error) => {
    recordLoss(error);
    drawTrouble();
  });
}

let typed = 0;

// navigate shows another address, which replaces what the user has typed.
function navigate() {
  clearTimeout(typed);
  const { search = "", show } = shown();
  if (searchField.value.trim() !== search) searchField.value = search;
  showField.value = show === "held" || show === "waited" ? show : "all";
  update();
}

form.addEventListener("submit", (event) => event.preventDefault());
form.addEventListener("input", () => {
  clearTimeout(typed);
  typed = setTimeout(() => {
    history.replaceState(null, "", linkTo({ search: searchField.value.trim(), show: showField.value === "all" ? "" : showField.value, from: "" }));
    update();
  }, typing);
});
// Another page of locks is read from its top.
byId("locks").addEventListener("click", ({ target }) => {
  if (!(target instanceof Element && target.closest("nav a"))) return;
  byId("locks").focus({ preventScroll: true });
  scrollTo(0, 0);
});
addEventListener("hashchange", navigate);
document.addEventListener("visibilitychange", () => {
  recordReturn();
  update();
});
setInterval(drawTrouble, 500); // the data gets old without any event
navigate();
