// Caches the latest response for each URL, so that a page can show it while a fresh one loads. The
// cache is cleared on sign-out, so that the next user cannot see the previous user's data.

import { session } from "./request.ts";

const maxEntries = 100;
const cache = new Map<string, { readonly value: unknown; at: number }>();

session.listen((view) => {
  if (view?.state === "signed-out") cache.clear();
});

export function cachedResponse<Value>(url: string): Value | undefined {
  return cache.get(url)?.value as Value | undefined;
}

/** Returns the browser's time when the cached response was last current. */
export function cachedAt(url: string): number | undefined {
  return cache.get(url)?.at;
}

/** Records that a page has kept the cached response current until `at`. */
export function confirmResponse(url: string, at = 0): void {
  const cached = cache.get(url);
  if (cached) cached.at = Math.max(cached.at, at);
}

export function cacheResponse(url: string, value: unknown): void {
  cache.delete(url);
  cache.set(url, { value, at: Date.now() });
  if (cache.size > maxEntries) cache.delete(cache.keys().next().value as string);
}
