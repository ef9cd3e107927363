// Toasts: short messages that report the result of an action, with an Undo button where possible.

import { RequestFailure, session } from "./request.ts";
import { Store } from "./store.ts";

export interface Toast {
  readonly id: number;
  readonly kind: "done" | "problem";
  readonly text: string;
  /**
   * The subject of the toast. A later toast with the same subject replaces this one, whose undo
   * would no longer apply.
   */
  readonly about?: string;
  readonly hint?: string | undefined;
  readonly action?: { readonly label: string; readonly run: () => void } | undefined;
}

const shownMs = 12_000;
const maxShown = 4;

export const toasts = new Store<readonly Toast[]>([]);
let lastId = 0;

session.listen((view) => {
  if (view?.state === "signed-out") toasts.set([]);
});

export function showToast(text: string, more: Partial<Omit<Toast, "id" | "text">> = {}): void {
  const toast: Toast = { kind: "done", ...more, text, id: ++lastId };
  const others = toasts.value.filter(({ about }) => about === undefined || about !== toast.about);
  toasts.set([...others, toast].slice(-maxShown));
  setTimeout(() => expire(toast.id), toast.kind === "problem" ? 2 * shownMs : shownMs);
}

/**
 * Shows a toast with an Undo button. After `undo` succeeds, another toast shows the text `undone`.
 */
export function showUndoToast(
  text: string,
  undone: string,
  undo: () => Promise<unknown>,
  about: string,
): void {
  const run = () => attempt(() => undo().then(() => showToast(undone, { about })));
  showToast(text, { about, action: { label: "Undo", run } });
}

/**
 * Runs `work`. If it rejects with a RequestFailure, shows the error in a toast and resolves to
 * undefined.
 */
export async function attempt<Value>(work: () => Promise<Value>): Promise<Value | undefined> {
  try {
    return await work();
  } catch (error) {
    if (!(error instanceof RequestFailure)) throw error;
    showToast(error.message, { kind: "problem", hint: error.hint });
    return undefined;
  }
}

export function dismiss(id: number): void {
  toasts.set(toasts.value.filter((toast) => toast.id !== id));
}

/**
 * Dismisses a toast, but waits while any toast is hovered or focused, because the user may be about
 * to click Undo.
 */
function expire(id: number): void {
  if (document.querySelector(".toast:hover, .toast:focus-within")) setTimeout(expire, 1_000, id);
  else dismiss(id);
}
