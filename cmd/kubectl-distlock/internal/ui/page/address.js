// The URL fragment stores the page's state, so that reloading and the back button work.

/** @typedef {Partial<Record<"search" | "show" | "from" | "namespace" | "lock" | "owner", string>>} Address */

/**
 * shown returns the state in the URL.
 * @returns {Address}
 */
export const shown = () => Object.fromEntries(new URLSearchParams(location.hash.slice(1)));

/**
 * linkTo returns the current URL with some changes. An empty value removes a parameter.
 * @param {Address} changes
 */
export function linkTo(changes) {
  const all = Object.entries({ ...shown(), ...changes }).filter(([, value]) => value);
  return `#${new URLSearchParams(all)}`;
}
