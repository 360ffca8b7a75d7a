// DOM helpers. Names from the cluster become text nodes, so they stay text whatever they contain.

/** @import { Advice, Attribution } from "../view.d.ts" */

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
 * advice returns a text and its command, which one click or the Tab key selects.
 * @param {Advice} a
 */
export const advice = ({ text, command }) => [text, command ? [" ", el("code", { tabindex: "0" }, command)] : undefined];

// A command is selected while it has the focus, so that the keyboard can copy it.
document.addEventListener("focusin", ({ target }) => {
  if (target instanceof Element && target.matches("code")) getSelection()?.selectAllChildren(target);
});
document.addEventListener("focusout", ({ target }) => {
  const losesFocusToPage = target !== document.activeElement; // and not to another window
  if (target instanceof Element && target.matches("code") && losesFocusToPage) getSelection()?.removeAllRanges();
});

/**
 * fill updates an element's children in place. That preserves the focus, the selection and the scroll position.
 * @param {Node} parent
 * @param {Children} children
 */
export function fill(parent, ...children) {
  const present = byIdentity([...parent.childNodes]);
  const wanted = [...byIdentity(nodesOf(children))].map(([identity, node]) => {
    const same = present.get(identity);
    if (same) update(same, node);
    return same ?? node;
  });
  const kept = new Set(wanted);
  for (const node of [...parent.childNodes]) {
    if (!kept.has(node)) node.remove();
  }
  let next = parent.firstChild;
  for (const node of wanted) {
    // Moving a node would take the focus from it. The nodes that this skips are moved behind it in their turn.
    const stays = node === next || node.contains(document.activeElement);
    if (stays) next = node.nextSibling;
    else parent.insertBefore(node, next);
  }
}

/**
 * byIdentity indexes siblings, in their order. A node is identified by its data-key, or else by its name and class. Nodes
 * that have those in common are numbered.
 * @param {Node[]} nodes
 * @returns {Map<string, Node>}
 */
function byIdentity(nodes) {
  /** @type {Map<string, number>} */
  const counts = new Map();
  return new Map(nodes.map((node) => {
    const kind = `${node.nodeName} ${node instanceof HTMLElement ? node.dataset.key ?? node.className : ""}`;
    const number = counts.get(kind) ?? 0;
    counts.set(kind, number + 1);
    return [`${number} ${kind}`, node];
  }));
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
    if (old.getAttribute(name) !== value && name !== "open") old.setAttribute(name, value);
  }
  fill(old, ...now.childNodes);
}

/** @type {Map<string | undefined, boolean>} */
const isOpen = new Map(); // by the key of a section, which can be absent for a while, as after a failed request

document.addEventListener("toggle", ({ target }) => {
  if (target instanceof HTMLDetailsElement) isOpen.set(target.dataset.key, target.open);
}, { capture: true });

/**
 * section makes a collapsible section, which stays as the user has left it. Its key must be unique on the page.
 * @param {{ key: string, title: Child, openAtFirst?: boolean }} options
 * @param {Children} children
 */
export function section({ key, title, openAtFirst = false }, ...children) {
  return el("details", { "data-key": key, open: isOpen.get(key) ?? openAtFirst }, el("summary", {}, title), children);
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
