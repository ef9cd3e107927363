// The state of a value while it is being edited.

import { useMemo, useRef, useState } from "preact/hooks";
import type { ValueView } from "../../api.ts";
import { useDebounced } from "../lib/timer-hooks.ts";
import { fromEditedText, fromHex, type TextEdit, toEditableText } from "./edited-text.ts";
import {
  type Draft,
  dropDraft,
  keepDraft,
  keptDrafts,
  type VisibleVersion,
} from "./kept-drafts.ts";
import { toBase64 } from "./value-text.ts";

const previewDelayMs = 250;

/** Continues the key's kept draft, if it has one. `base` must then be that draft's base. */
export function useDraft(key: string, base: VisibleVersion) {
  const [initialText] = useState(() => toEditableText(base.value));
  const [draft, setDraft] = useState<Draft>(
    keptDrafts.value.get(key) ?? { base, text: initialText, edits: [] },
  );
  // A save can follow a keystroke before the next render, so it reads the draft from here.
  const latest = useRef(draft);
  const settled = useDebounced(draft, previewDelayMs);
  return {
    initialText,
    latest,
    /** The draft as of the last pause in typing, and the value that saving it would store. */
    settled,
    preview: useMemo(() => valueOfDraft(settled), [settled]),
    update(text: string, edits: readonly TextEdit[]) {
      latest.current = { base, text, edits };
      if (text === initialText) dropDraft(key);
      else keepDraft(key, latest.current);
      setDraft(latest.current);
    },
  };
}

/** Returns the value to store, or undefined if a binary value's hexadecimal text is malformed. */
export function valueOfDraft({ base, text, edits }: Draft): ValueView | undefined {
  if ("text" in base.value) {
    const stored = fromEditedText(text, base.value, edits);
    return { text: stored, bytes: new TextEncoder().encode(stored).length, truncated: false };
  }
  const bytes = fromHex(text);
  return bytes && { base64: toBase64(bytes), bytes: bytes.length, truncated: false };
}
