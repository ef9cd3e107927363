// Protects unsaved text. An action of the user that would discard it asks first. Any other event, such
// as an expired session or a deletion by another client, keeps it.

import { useLayoutEffect, useRef } from "preact/hooks";

/** Text lasts until the user leaves the current page, or until the session ends. */
type Lifetime = "page" | "session";

const holders = new Set<{ readonly lifetime: Lifetime; readonly isChanged: () => boolean }>();

/** Registers a holder of text, and returns a function that removes it. */
export function protectText(lifetime: Lifetime, isChanged: () => boolean): () => void {
  const holder = { lifetime, isChanged };
  const onUnload = (event: Event) => {
    if (isChanged()) event.preventDefault();
  };
  holders.add(holder);
  addEventListener("beforeunload", onUnload);
  return () => {
    holders.delete(holder);
    removeEventListener("beforeunload", onUnload);
  };
}

/** Protects a mounted editor. Returns a function like `mayEnd` that concerns only this editor. */
export function useUnsavedText(isChanged: () => boolean): () => boolean {
  const latest = useRef(isChanged);
  latest.current = isChanged;
  useLayoutEffect(() => protectText("page", () => latest.current()), []);
  return () => !latest.current() || askToDiscard();
}

/** Returns whether ending the page or the session would discard text. */
export function hasUnsavedText(ending: Lifetime): boolean {
  return [...holders].some(
    ({ lifetime, isChanged }) => (ending === "session" || lifetime === "page") && isChanged(),
  );
}

/** Returns whether the page or the session may end. Asks the user if that would discard text. */
export function mayEnd(ending: Lifetime): boolean {
  return !hasUnsavedText(ending) || askToDiscard();
}

/** The browser's own dialog blocks, so a navigation can be refused before anything is rendered. */
export function askToDiscard(): boolean {
  return confirm("Discard your unsaved changes?");
}
