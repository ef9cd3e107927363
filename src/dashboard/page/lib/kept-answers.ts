// Caches the latest response for each URL, so that a page can show it while a fresh one loads. The
// cache is cleared on sign-out, so that the next user cannot see the previous user's data.

import { session } from "./request.ts";

const maxKept = 100;
const kept = new Map<string, unknown>();

session.listen((view) => {
  if (view?.state === "signed-out") kept.clear();
});

export function keptAnswer<Value>(url: string): Value | undefined {
  return kept.get(url) as Value | undefined;
}

export function keepAnswer(url: string, value: unknown): void {
  kept.delete(url);
  kept.set(url, value);
  if (kept.size > maxKept) kept.delete(kept.keys().next().value as string);
}
