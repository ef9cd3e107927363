// Client-side routing. The route is stored in the URL fragment, such as `#/keys?prefix=app/`, so
// every view can be linked and reloaded without the server knowing any routes.

import { Store } from "./store.ts";
import { mayEnd } from "./unsaved-text.ts";

export interface Route {
  /** The path segments, such as ["workers", "demo"] for "workers/demo". */
  readonly path: readonly string[];
  readonly query: Readonly<Record<string, string>>;
}

export const route = new Store<Route>(parseRoute(location.hash));

addEventListener("hashchange", ({ oldURL }) => {
  const next = parseRoute(location.hash);
  if (mayLeaveFor(next)) route.set(next);
  // The event cannot be cancelled. Replacing the entry would erase the target of the Back button.
  else history.pushState(null, "", oldURL);
});

/** An editor stays open as long as the path and the tab stay the same. */
function mayLeaveFor(next: Route): boolean {
  const placeOf = ({ path, query }: Route) => JSON.stringify([path, query.tab]);
  return placeOf(next) === placeOf(route.value) || mayEnd("page");
}

function parseRoute(hash: string): Route {
  const [path = "", query = ""] = hash.replace(/^#\/?/, "").split(/\?(.*)/s);
  return {
    path: path.split("/").filter(Boolean).map(decode),
    query: Object.fromEntries(new URLSearchParams(query)),
  };
}

/** Returns the `href` of a route. Undefined and empty query values are omitted. */
export function linkTo(
  path: readonly string[],
  query: Readonly<Record<string, string | undefined>> = {},
): string {
  const entries = Object.entries(query).filter((pair): pair is [string, string] => !!pair[1]);
  // Slashes are valid in a query and easier to read unescaped.
  const text = new URLSearchParams(entries).toString().replaceAll("%2F", "/");
  return `#/${path.map(encodeURIComponent).join("/")}${text === "" ? "" : `?${text}`}`;
}

/**
 * Navigates to `address`. With `replace`, the current history entry is replaced instead of a new
 * one being added. Does nothing if the user chooses to keep unsaved text instead.
 */
export function goTo(address: string, replace = false): void {
  if (address === location.hash || !mayLeaveFor(parseRoute(address))) return;
  // Assigning `location.hash` fires `hashchange` asynchronously, so a key pressed in between would
  // go to the old page.
  if (replace) history.replaceState(null, "", address);
  else history.pushState(null, "", address);
  route.set(parseRoute(address));
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
