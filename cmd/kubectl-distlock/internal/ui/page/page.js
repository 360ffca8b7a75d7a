// The overview of the locks. The URL fragment stores the page's state, so that reloading and the back button work.

import { breakable, el, fill, linkOf, plain, since, table } from "./dom.js";
import { showDetails } from "./lock.js";
import { follow } from "./server.js";

const pageSize = 100; // as the server has it
const typing = 200; // milliseconds from the last key to the search

const byId = (id) => document.getElementById(id);
const shown = () => Object.fromEntries(new URLSearchParams(location.hash.slice(1)));

// linkTo returns the current URL with some changes. An empty value removes a parameter.
function linkTo(changes) {
  const all = Object.entries({ ...shown(), ...changes }).filter(([, value]) => value);
  return `#${new URLSearchParams(all)}`;
}

let view; // the last one
let lost; // when and why the connection to the server was lost
let following = { path: "", stop: new AbortController() };

function draw() {
  const many = view.namespace === "";
  byId("where").textContent = plain(`${many ? "All namespaces" : `Namespace ${view.namespace}`} · ${view.server} · Times in ${view.zone}`);
  for (const count of ["all", "held", "waited"]) byId(count).textContent = view[count].toLocaleString();
  const now = shown();
  byId("found").textContent = plain(summary(now.search));
  fill(byId("requests"), now.search && view.found > 0 ? drawRequests(many, now) : undefined);
  fill(byId("locks"), view.locks.length > 0 ? drawLocks(many, now) : undefined, drawPager(now));
  drawTrouble();
}

function summary(search) {
  if (view.reading) return view.old || view.missing.length > 0 ? "The locks cannot be read." : "Loading locks…";
  const one = view.namespace !== "";
  const where = one ? `in namespace ${view.namespace}` : "in any namespace";
  const elsewhere = one ? " To see all namespaces, start kubectl distlock ui -A." : "";
  if (!search) return view.all === 0 ? `There are no locks ${where}. Create one with kubectl distlock create NAME${one ? ` -n ${view.namespace}` : ""}.${elsewhere}` : "";
  if (view.all + view.found > 0) return `Found ${count(view.found, "request", "requests")} and ${count(view.all, "lock", "locks")}${one ? ` ${where}` : ""}.`;
  return `No lock, holder or waiter ${where} matches.${elsewhere} For a deleted Job, see the timeline of its lock. For a Job without a lock, run kubectl describe job${one ? ` -n ${view.namespace}` : ""} ${search}`;
}

const count = (n, one, many) => `${n.toLocaleString()} ${n === 1 ? one : many}`;

function drawRequests(many, now) {
  const rows = view.requests.map((r) => {
    const chosen = r.owner === now.owner && r.namespace === now.namespace && r.lock === now.lock;
    return el("tr", { "data-key": `${r.namespace}/${r.lock}/${r.owner}`, class: chosen && "chosen" },
      el("th", { scope: "row" }, el("a", { href: linkTo({ namespace: r.namespace, lock: r.lock, owner: r.owner }), "aria-current": chosen && "true" }, breakable(r.name))),
      el("td", {}, many ? [`${r.namespace}/`, el("wbr", {})] : undefined, breakable(r.lock)),
      el("td", {}, breakable(r.state)),
      el("td", { class: "time" }, known(r.since)));
  });
  const more = view.found > view.requests.length ? el("p", {}, `Showing the latest ${view.requests.length} of ${view.found.toLocaleString()}. Refine the search to see others.`) : undefined;
  return [table("requests", "Requests", { Name: "name", Lock: "lock", State: "", Since: "time" }, rows), more];
}

const known = (time) => (time && !time.startsWith("0001-") ? since(time) : "");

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
      el("td", {}, breakable(l.holder), linkOf(l.attribution)),
      el("td", { class: "time" }, known(l.since)),
      el("td", { class: "number" }, l.waiting > 0 ? el("strong", {}, l.waiting.toLocaleString()) : ""),
      el("td", { class: "time longest" }, known(l.waitingSince)),
      el("td", { class: "time ends" }, l.ends));
  });
  return table("locks", "Locks", { Lock: "name", State: "state", Holder: "", Held: "time", Waiting: "number", "Longest wait": "time longest", Ends: "time ends" }, rows);
}

function drawPager(now) {
  const all = view[now.show] ?? view.all;
  if (all <= pageSize) return undefined;
  const to = (from, text) =>
    from < 0 || from >= all ? el("span", { class: "faint" }, text) : el("a", { href: linkTo({ from }) }, text);
  return el("nav", { "data-key": "pager", "aria-label": "Pages of locks" },
    to(view.from - pageSize, "Previous"),
    el("span", {}, `${(view.from + 1).toLocaleString()} to ${(view.from + view.locks.length).toLocaleString()} of ${all.toLocaleString()}`),
    to(view.from + pageSize, "Next"));
}

const narrow = matchMedia("(max-width: 36rem)");

// drawProblems lists the locks that need attention. A narrow window shows only their names until the user opens it.
function drawProblems() {
  const link = (p) => (p.exists ? el("a", { href: linkTo({ namespace: p.namespace, lock: p.lock, owner: "" }) }, p.lock) : p.lock);
  const locks = [...new Map(view.problems.map((p) => [`${p.namespace}/${p.lock}`, p])).values()];
  const isNew = !byId("problems").querySelector("details");
  return el("details", { "data-key": "problems", open: isNew && !narrow.matches },
    el("summary", {}, `${count(view.problems.length + view.moreProblems, "problem", "problems")}: `, locks.map((p, i) => [i > 0 ? ", " : undefined, link(p)])),
    view.problems.map((p) => el("p", {}, p.text)),
    view.moreProblems > 0 ? el("p", {}, `To see ${view.moreProblems} more, run kubectl distlock doctor ${view.namespace ? `-n ${view.namespace}` : "-A"}`) : undefined);
}

// drawTrouble reports stale or missing data.
function drawTrouble() {
  const old = lost ?? view?.old;
  const from = old && view && !view.reading ? ["Last updated ", since(new Date(old.since).toISOString()), " ago. "] : [];
  const all = [...(old ? [[from, old.why]] : []), ...(view?.missing ?? [])];
  fill(byId("problems"), all.map((what) => el("p", {}, what)), view?.problems?.length > 0 ? drawProblems() : undefined);
  byId("live").textContent = old ? "Not up to date" : "Live";
  document.body.classList.toggle("old", Boolean(old));
}

// update renders the state in the URL.
function update() {
  const now = shown();
  if (document.activeElement !== byId("search")) byId("search").value = now.search ?? "";
  document.querySelector(`input[name=show][value=${["held", "waited"].includes(now.show) ? now.show : "all"}]`).checked = true;
  if (view) draw();
  showDetails(now, linkTo({ namespace: "", lock: "", owner: "" }));
  const path = `view?${new URLSearchParams({ search: now.search ?? "", show: now.show ?? "", from: now.from ?? 0 })}`;
  if (path === following.path && !document.hidden) return;
  following.stop.abort();
  following.path = "";
  if (document.hidden) return; // a browser has few connections for all its tabs
  following = { path, stop: new AbortController() };
  follow(path, following.stop.signal, (next) => {
    view = next;
    lost = undefined;
    draw();
  }, (error) => {
    const why = error.status === 401 ? error.message : `kubectl distlock ui is not responding: ${error.message}. If it has exited, restart it and open the new URL.`;
    lost = { since: lost?.since ?? Date.now(), why };
    drawTrouble();
  });
}

let typed;
byId("query").addEventListener("submit", (event) => event.preventDefault());
byId("query").addEventListener("input", () => {
  clearTimeout(typed);
  typed = setTimeout(() => {
    const form = new FormData(byId("query"));
    history.replaceState(null, "", linkTo({ search: form.get("search").trim(), show: form.get("show") === "all" ? "" : form.get("show"), from: "" }));
    update();
  }, typing);
});
addEventListener("hashchange", update);
document.addEventListener("visibilitychange", update);
update();
