// A shell command with a button that copies it.

import { useState } from "preact/hooks";
import { session } from "../lib/request.ts";
import { useStore } from "../lib/store.ts";
import { Icon } from "./icon.tsx";

export function Command({ text: written }: { readonly text: string }) {
  const tool = useStore(session)?.tool ?? "portal";
  const text = written.replace(/^portal(?= )/, () => tool);
  const [isCopied, setCopied] = useState(false);
  const copy = async () => {
    await copyText(text);
    setCopied(true);
    setTimeout(() => setCopied(false), 1_500);
  };
  return (
    <span class="command">
      <code>{text}</code>
      <button type="button" class="quiet" onClick={copy} aria-label={`Copy: ${text}`}>
        <Icon name="copy" />
        <span aria-live="polite">{isCopied ? "Copied" : "Copy"}</span>
      </button>
    </span>
  );
}

/**
 * Copies text to the clipboard. Falls back to `execCommand` where the Clipboard API is unavailable,
 * such as over plain HTTP from another machine.
 */
export async function copyText(text: string): Promise<void> {
  if (navigator.clipboard) return navigator.clipboard.writeText(text);
  const field = document.createElement("textarea");
  field.value = text;
  document.body.append(field);
  field.select();
  document.execCommand("copy");
  field.remove();
}
