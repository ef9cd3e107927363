// The state of a value while it is being edited.

import { useMemo, useRef, useState } from "preact/hooks";
import type { ValueView } from "../../api.ts";
import { useDebounced } from "../lib/timer-hooks.ts";
import { fromEditedText, fromHex, type TextEdit, toEditableText } from "./edited-text.ts";
import { toBase64 } from "./value-text.ts";

const previewDelayMs = 250;

export interface Draft {
  readonly text: string;
  readonly edits: readonly TextEdit[];
}

export function useDraft(base: ValueView) {
  const [draft, setDraft] = useState<Draft>(() => ({ text: toEditableText(base), edits: [] }));
  // A save can follow a keystroke before the next render, so it reads the draft from here.
  const latest = useRef(draft);
  const settled = useDebounced(draft, previewDelayMs);
  return {
    latest,
    /** The draft as of the last pause in typing, and the value that saving it would store. */
    settled,
    preview: useMemo(() => valueOfDraft(settled, base), [settled]),
    update(text: string, edits: readonly TextEdit[]) {
      latest.current = { text, edits };
      setDraft(latest.current);
    },
  };
}

/** Returns the value to store, or undefined if a binary value's hexadecimal text is malformed. */
export function valueOfDraft({ text, edits }: Draft, base: ValueView): ValueView | undefined {
  if ("text" in base) {
    const stored = fromEditedText(text, base, edits);
    return { text: stored, bytes: new TextEncoder().encode(stored).length, truncated: false };
  }
  const bytes = fromHex(text);
  return bytes && { base64: toBase64(bytes), bytes: bytes.length, truncated: false };
}
