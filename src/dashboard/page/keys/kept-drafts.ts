// Keeps the unsaved text of each key while the user looks at other keys and pages. Values can be
// secrets, so drafts exist only in memory, and signing out removes them.

import type { KeyVersion, ValueView } from "../../api.ts";
import { session } from "../lib/request.ts";
import { Store } from "../lib/store.ts";
import { protectText } from "../lib/unsaved-text.ts";
import type { TextEdit } from "./edited-text.ts";

export type VisibleVersion = KeyVersion & { readonly value: ValueView };

export interface Draft {
  /** The version from which the text was loaded. */
  readonly base: VisibleVersion;
  readonly text: string;
  readonly edits: readonly TextEdit[];
}

/** At this number of drafts, the editor does not open for further keys. */
export const maxDrafts = 20;

/** The drafts that differ from their base, by key. */
export const keptDrafts = new Store<ReadonlyMap<string, Draft>>(new Map());

protectText("session", () => keptDrafts.value.size > 0);

session.listen((view) => {
  if (view?.state === "signed-out") keptDrafts.set(new Map());
});

export function keepDraft(key: string, draft: Draft): void {
  keptDrafts.set(new Map(keptDrafts.value).set(key, draft));
}

export function dropDraft(key: string): void {
  keptDrafts.set(new Map([...keptDrafts.value].filter(([name]) => name !== key)));
}
