// Keyboard shortcuts: `g` plus a letter opens a page, `/` focuses the search field, `j` and `k`
// move through a list, and `?` shows help. A list opts in by setting `data-row` on the link or
// button in each row.

import { Store } from "./store.ts";

export interface Shortcut {
  readonly keys: string;
  readonly text: string;
}

export const isHelpOpen = new Store(false);
const chordMs = 1_500;

/**
 * Installs shortcuts and returns a function that removes them. `actions` maps a key ("n") or a
 * two-key sequence ("g c") to its handler.
 */
export function listenForShortcuts(actions: Readonly<Record<string, () => void>>): () => void {
  let [first, firstAt] = ["", 0];
  const onKey = (event: KeyboardEvent) => {
    if (event.ctrlKey || event.metaKey || event.altKey || event.defaultPrevented) return;
    // The editor is in a shadow tree, so `event.target` would be its host and not the focused field.
    if (isTyping(event.composedPath()[0]) || document.querySelector("dialog[open]")) return;
    const isSecond = first !== "" && event.timeStamp - firstAt < chordMs;
    const chord = isSecond ? `${first} ${event.key}` : event.key;
    first = "";
    if (actions[chord]) {
      event.preventDefault();
      actions[chord]();
    } else if (!isSecond && Object.keys(actions).some((keys) => keys.startsWith(`${event.key} `))) {
      [first, firstAt] = [event.key, event.timeStamp];
    }
  };
  document.addEventListener("keydown", onKey);
  return () => document.removeEventListener("keydown", onKey);
}

/** Moves the focus to the next or previous row. */
export function moveInList(step: 1 | -1): void {
  const rows = [...document.querySelectorAll<HTMLElement>("[data-row]")].filter(
    (row) => row.offsetParent !== null,
  );
  const now = rows.indexOf(document.activeElement as HTMLElement);
  const selected = rows.findIndex((row) => row.getAttribute("aria-current") === "true");
  const from = now >= 0 ? now : selected;
  const next = rows[from < 0 ? 0 : Math.min(rows.length - 1, Math.max(0, from + step))];
  next?.focus();
  next?.scrollIntoView({ block: "nearest" });
}

export function focusSearch(): void {
  const field = document.querySelector<HTMLInputElement>("[data-search]");
  field?.focus();
  field?.select();
}

function isTyping(target: EventTarget | undefined): boolean {
  return (
    target instanceof HTMLElement && target.matches("input, textarea, select, [contenteditable]")
  );
}
