// The options of an import, and the list of the keys that it would change or create.

import { displayText, excerpt } from "../../../operations/key-files/byte-string.ts";
import { describePlan } from "../../../operations/key-files/import-report.ts";
import type { KeyFile } from "../../../operations/key-files/key-file.ts";
import { Checkbox } from "../components/controls.tsx";
import { Pill } from "../components/pill.tsx";
import { formatCount } from "../lib/format.ts";
import type { ImportChoices, Preview, PreviewRow } from "./use-import-plan.ts";

interface OptionsProps {
  readonly file: KeyFile;
  readonly choices: ImportChoices;
  readonly hasHiddenRows: boolean;
  readonly onChange: (change: Partial<ImportChoices>) => void;
}

export function ImportOptions({ file, choices, hasHiddenRows, onChange }: OptionsProps) {
  const replaced = choices.prefix || displayText(file.prefix);
  const field = (name: "prefix" | "destinationPrefix", placeholder: string) => (
    <input
      id={`import-${name}`}
      class="mono"
      spellcheck={false}
      placeholder={placeholder}
      value={choices[name]}
      onInput={(event) => onChange({ [name]: event.currentTarget.value })}
    />
  );
  const checkbox = (name: "keepsExisting" | "includesLeased" | "showsSecrets", label: string) => (
    <Checkbox isChecked={choices[name]} onChange={(isChecked) => onChange({ [name]: isChecked })}>
      {label}
    </Checkbox>
  );
  return (
    <>
      <div class="field-pair">
        <label for="import-prefix">
          Only keys under
          {field("prefix", "All keys in the file")}
        </label>
        <label for="import-destinationPrefix">
          {replaced === "" ? "Add the prefix" : `Replace ${replaced} with`}
          {field("destinationPrefix", "Keep the names")}
        </label>
      </div>
      <div class="checkboxes">
        {checkbox("keepsExisting", "Leave existing keys alone")}
        {file.entries.some(({ isLeased }) => isLeased) &&
          checkbox("includesLeased", "Import leased keys, as permanent keys")}
        {(hasHiddenRows || choices.showsSecrets) && checkbox("showsSecrets", "Show secrets")}
      </div>
    </>
  );
}

export function ImportPreview({ preview: { plan, rows } }: { readonly preview: Preview }) {
  const unlisted = plan.writes.length - rows.length;
  return (
    <>
      <p role="status">
        <strong>{describePlan(plan)}.</strong>{" "}
        {plan.counts.change > 0 && "The import cannot be undone, but each key keeps its history."}
      </p>
      {rows.length > 0 && (
        // biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users must be able to scroll.
        <ul class="plain import-rows" tabIndex={0} aria-label="Keys to write">
          {rows.map((row) => (
            <li key={row.key}>
              <Pill tone={row.expected > 0 ? "warn" : "good"}>
                {row.expected > 0 ? "Change" : "Create"}
              </Pill>
              <span class="mono">{displayText(row.key)}</span>
              <Values row={row} />
            </li>
          ))}
          {unlisted > 0 && <li class="muted more">and {formatCount(unlisted)} more</li>}
        </ul>
      )}
    </>
  );
}

function Values({ row: { isHidden, difference, value } }: { readonly row: PreviewRow }) {
  if (isHidden) return <span class="values muted">Secret, hidden</span>;
  const shown = (text: string) => text || "(empty)";
  if (!difference) return <span class="values mono muted">{shown(excerpt(value))}</span>;
  return (
    <span class="values mono">
      <del>{shown(difference.before)}</del>
      <ins>{shown(difference.after)}</ins>
    </span>
  );
}
