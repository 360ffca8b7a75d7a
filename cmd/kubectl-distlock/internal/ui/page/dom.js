// DOM helpers. Names from the cluster become text nodes, so they stay text whatever they contain.

/** @import { Attribution } from "../view.d.ts" */

/** @typedef {Node | string | undefined | Children} Child */
/** @typedef {Child[]} Children */

/**
 * byId returns an element of index.html.
 * @param {string} id
 */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/**
 * nodesOf flattens children, and leaves out those that are undefined.
 * @param {Child} child
 * @returns {Node[]}
 */
function nodesOf(child) {
  if (child === undefined) return [];
  if (Array.isArray(child)) return child.flatMap(nodesOf);
  return [child instanceof Node ? child : new Text(plain(child))];
}

// invisible matches control and format characters. Its group has those that belong to ordinary text, as in package printable.
const invisible = /(\u200c|\u200d|\u{1f3f4}[\u{e0030}-\u{e0039}\u{e0061}-\u{e007a}]{3,7}\u{e007f})|[\p{Cc}\p{Cf}]/gu;

/**
 * plain replaces invisible characters, such as bidirectional overrides. It keeps joiners and composed emoji.
 * @param {string} text
 */
export const plain = (text) => String(text).replace(invisible, (_, ordinary) => ordinary ?? "\ufffd");

/**
 * el makes an element. Attributes that are undefined or false, and children that are undefined, are left out.
 * @param {string} name
 * @param {Record<string, string | boolean | undefined>} attributes
 * @param {Children} children
 */
export function el(name, attributes, ...children) {
  const made = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (value !== undefined && value !== false) made.setAttribute(key, value === true ? "" : value);
  }
  made.append(...nodesOf(children));
  return made;
}

// breakable returns children that let a long name wrap after its separators, instead of within a word.
export const breakable = (text = "") => text.split(/(?<=[/@.:_])(?=\p{L})|(?<=\p{L}\.)(?=\d)/u).map((part) => [part, el("wbr", {})]);

/**
 * fill updates an element's children in place, and matches them by data-key. That preserves the focus, the selection
 * and the scroll position.
 * @param {Node} parent
 * @param {Children} children
 */
export function fill(parent, ...children) {
  const wanted = nodesOf(children);
  const keys = new Set(wanted.map(keyOf));
  const there = new Map([...parent.childNodes].map((child) => [keyOf(child), child]));
  let next = parent.firstChild;
  for (const child of wanted) {
    while (next && keyOf(next) && !keys.has(keyOf(next))) next = removeAndGoOn(next);
    const key = keyOf(child);
    const same = key ? there.get(key) : next && !keyOf(next) && next.nodeName === child.nodeName ? next : undefined;
    if (!same) {
      parent.insertBefore(child, next);
      continue;
    }
    if (same === next) next = same.nextSibling;
    else parent.insertBefore(same, next);
    update(same, child);
  }
  while (next) next = removeAndGoOn(next);
}

/** @param {Node} node */
function keyOf(node) {
  return node instanceof HTMLElement ? node.dataset.key : undefined;
}

/** @param {ChildNode} node */
function removeAndGoOn(node) {
  const next = node.nextSibling;
  node.remove();
  return next;
}

/**
 * @param {Node} old
 * @param {Node} now
 */
function update(old, now) {
  if (!(old instanceof Element && now instanceof Element)) {
    if (old.nodeValue !== now.nodeValue) old.nodeValue = now.nodeValue;
    return;
  }
  for (const { name } of [...old.attributes]) {
    if (!now.hasAttribute(name) && name !== "open") old.removeAttribute(name); // the user controls it
  }
  for (const { name, value } of now.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  fill(old, ...now.childNodes);
}

/**
 * table makes a table from its rows. columns has the class of each column, by its title.
 * @param {string} key
 * @param {string} caption
 * @param {Record<string, string>} columns
 * @param {Node[]} rows
 */
export function table(key, caption, columns, rows) {
  return el("table", { "data-key": key, class: key },
    el("caption", {}, caption),
    el("thead", {}, el("tr", {}, Object.entries(columns).map(([title, of]) => el("th", { scope: "col", class: of }, title)))),
    el("tbody", {}, rows));
}

/**
 * attributionOf returns the users behind a hold and its link, or undefined. Only a link that the server has
 * recognized as http or https is clickable.
 * @param {Attribution} a
 */
export function attributionOf(a) {
  const parts = [
    a.user && `${a.user} (authenticated)`,
    a.declaredUser && `“${a.declaredUser}” (self-declared)`,
    a.link && (a.clickable ? el("a", { href: a.link, target: "_blank", rel: "noopener noreferrer" }, a.link) : a.link),
  ].filter(Boolean);
  return parts.length > 0 ? el("p", { class: "attribution" }, parts.map((part) => el("span", {}, part))) : undefined;
}

/**
 * linkOf returns only the link of a hold, or undefined.
 * @param {Attribution} attribution
 */
export const linkOf = ({ link, clickable }) => attributionOf({ link, clickable });

/**
 * since returns a live age, whose tooltip is the time itself, with its zone.
 * @param {string} time
 */
export function since(time) {
  return el("time", { datetime: time, title: new Date(time).toLocaleString([], { timeZoneName: "short" }) }, age(time));
}

/**
 * age formats a duration as kubectl does.
 * @param {string} time
 */
function age(time) {
  const seconds = Math.max(0, Math.round((Date.now() - Date.parse(time)) / 1000));
  const minutes = Math.floor(seconds / 60);
  if (seconds < 120) return `${seconds}s`;
  if (minutes < 10) return `${minutes}m${seconds % 60 ? `${seconds % 60}s` : ""}`;
  if (minutes < 180) return `${minutes}m`;
  if (minutes < 48 * 60) return `${Math.floor(minutes / 60)}h`;
  return `${Math.floor(minutes / 1440)}d`;
}

setInterval(() => {
  for (const one of document.querySelectorAll("time")) {
    const now = age(one.dateTime);
    if (one.textContent !== now) one.textContent = now;
  }
}, 1000);
