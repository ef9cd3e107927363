// Short messages about what has just been done, with the way back where there is one.

import { RequestFailure, session } from "./request.ts";
import { Store } from "./store.ts";

export interface Toast {
  readonly id: number;
  readonly kind: "done" | "problem";
  readonly text: string;
  /** A later message about the same takes its place: its way back is closed then. */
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

export function tell(text: string, more: Partial<Omit<Toast, "id" | "text">> = {}): void {
  const toast: Toast = { kind: "done", ...more, text, id: ++lastId };
  const others = toasts.value.filter(({ about }) => about === undefined || about !== toast.about);
  toasts.set([...others, toast].slice(-maxShown));
  setTimeout(() => expire(toast.id), toast.kind === "problem" ? 2 * shownMs : shownMs);
}

/** `undone` is told when `undo` has succeeded. */
export function tellWithUndo(
  text: string,
  undone: string,
  undo: () => Promise<unknown>,
  about: string,
): void {
  const run = () => attempt(() => undo().then(() => tell(undone, { about })));
  tell(text, { about, action: { label: "Undo", run } });
}

/** Does it, and tells when it fails. Resolves to undefined then. */
export async function attempt<Value>(work: () => Promise<Value>): Promise<Value | undefined> {
  try {
    return await work();
  } catch (error) {
    if (!(error instanceof RequestFailure)) throw error;
    tell(error.message, { kind: "problem", hint: error.hint });
    return undefined;
  }
}

export function dismiss(id: number): void {
  toasts.set(toasts.value.filter((toast) => toast.id !== id));
}

/** Not from under the hand that is about to take it back. */
function expire(id: number): void {
  if (document.querySelector(".toast:hover, .toast:focus-within")) setTimeout(expire, 1_000, id);
  else dismiss(id);
}
