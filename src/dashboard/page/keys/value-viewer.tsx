// The read-only view of a value. The value is always rendered as text, never as markup.

import { useState } from "preact/hooks";
import type { ValueView } from "../../api.ts";
import { fileNameOf } from "../../file-name.ts";
import { copyText } from "../components/command.tsx";
import { Icon } from "../components/icon.tsx";
import { download } from "../lib/download.ts";
import { formatBytes } from "../lib/format.ts";
import { withQuery } from "../lib/request.ts";
import { attempt, showToast } from "../lib/toasts.ts";
import { visibleText } from "../lib/visible-text.ts";
import { JsonText } from "./json-text.tsx";
import { defaultFormat, hexText, jsonText, type ValueFormat } from "./value-text.ts";

const formatLabels: Readonly<Record<ValueFormat, string>> = {
  json: "JSON",
  text: "Text",
  hex: "Hex",
};

interface ValueViewerProps {
  readonly name: string;
  readonly value: ValueView;
  /** The revision at which to read the key for a download. The default is the current one. */
  readonly revision?: number;
}

export function ValueViewer({ name, value, revision }: ValueViewerProps) {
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
  const url = withQuery("/api/key/download", { key: name, revision });
  const save = () => attempt(() => download(url, fileNameOf(name)));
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
        <button type="button" class="quiet" onClick={save}>
          <Icon name="download" /> Download
        </button>
      </div>
      {value.bytes === 0 ? (
        <p class="hint">The value is empty.</p>
      ) : (
        // biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users must be able to scroll.
        <pre tabIndex={0}>
          {form === "json" && json !== undefined ? (
            <JsonText text={visibleText(json)} />
          ) : (
            visibleText(text)
          )}
        </pre>
      )}
      {value.truncated && (
        <p class="hint">
          Showing the start of a value of {formatBytes(value.bytes)}. Download it to get all of it.
        </p>
      )}
    </div>
  );
}

/** Takes the place of a secret's value until the user asks to see it. */
export function MaskedNotice({ onReveal }: { readonly onReveal: () => void }) {
  return (
    <div class="masked">
      <Icon name="locks" />
      <p>This value is hidden, because it is a secret.</p>
      <button type="button" onClick={onReveal}>
        Show value
      </button>
    </div>
  );
}
