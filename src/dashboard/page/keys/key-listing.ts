// The part of the key browser's URL that selects what its list shows.

import { keyBytes, keyText } from "../../../operations/key-files/key-text.ts";
import type { SearchScope } from "../../api.ts";
import { linkTo, type Route } from "../lib/route.ts";
import { visibleText } from "../lib/visible-text.ts";

export interface KeyListing {
  readonly prefix: string;
  /** The text to search for under the prefix. If it is empty, one level of keys is listed. */
  readonly search: string;
  readonly scope: SearchScope;
}

export function listingOf({ prefix = "", search = "", scope }: Route["query"]): KeyListing {
  return { prefix, search, scope: scope === "keys" || scope === "values" ? scope : "all" };
}

/** Returns the `href` of a listing, with `key` selected if it is given. */
export function linkToKeys({ prefix, search, scope }: KeyListing, key?: string): string {
  const isScoped = search !== "" && scope !== "all";
  return linkTo(["keys"], { prefix, search, scope: isScoped ? scope : undefined, key });
}

/** Rewrites a key that was typed or linked as the server would, which escapes invisible characters. */
export function canonicalKey(text: string): string {
  const bytes = keyBytes(text);
  return bytes ? keyText(bytes) : visibleText(text);
}
