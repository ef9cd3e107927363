// The server's last answers by address, to show until the next ones come. They are one person's: nobody who signs in
// after him at the same page may see them.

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
