// The read-only view of a value. The value is always rendered as text, never as markup.

import { useState } from "preact/hooks";
import type { ValueView } from "../../api.ts";
import { copyText } from "../components/command.tsx";
import { Icon } from "../components/icon.tsx";
import { formatBytes } from "../lib/format.ts";
import { showToast } from "../lib/toasts.ts";
import { JsonText } from "./json-text.tsx";
import { defaultFormat, hexText, jsonText, type ValueFormat } from "./value-text.ts";

const formatLabels: Readonly<Record<ValueFormat, string>> = {
  json: "JSON",
  text: "Text",
  hex: "Hex",
};

export function ValueViewer({ value }: { readonly value: ValueView }) {
  const [chosen, setChosen] = useState<ValueFormat>();
  const json = jsonText(value);
  const forms: ValueFormat[] = [
    ...(json === undefined ? [] : (["json"] as const)),
    ...("text" in value ? (["text"] as const) : []),
    "hex",
  ];
  const form = chosen && forms.includes(chosen) ? chosen : defaultFormat(value);
  const text = form === "hex" ? hexText(value) : "text" in value ? value.text : "";
  const copy = async () => {
    await copyText(form === "json" ? (json ?? "") : text);
    showToast("Value copied");
  };
  return (
    <div class="value">
      <div class="value-bar">
        <fieldset class="choice" aria-label="Show as">
          {forms.map((one) => (
            <button
              key={one}
              type="button"
              aria-pressed={one === form}
              onClick={() => setChosen(one)}
            >
              {formatLabels[one]}
            </button>
          ))}
        </fieldset>
        <button type="button" class="quiet" onClick={copy}>
          <Icon name="copy" /> Copy
        </button>
      </div>
      {value.bytes === 0 ? (
        <p class="hint">The value is empty.</p>
      ) : (
        // biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users must be able to scroll.
        <pre tabIndex={0}>
          {form === "json" && json !== undefined ? <JsonText text={json} /> : text}
        </pre>
      )}
      {value.truncated && (
        <p class="hint">
          Showing the start of a value of {formatBytes(value.bytes)}. To read all of it, run: portal
          get
        </p>
      )}
    </div>
  );
}
