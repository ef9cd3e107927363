// Shows the differences between two values as a unified diff.

import { useMemo } from "preact/hooks";
import type { ValueView } from "../../api.ts";
import { FailureNotice } from "../components/notice.tsx";
import { formatBytes, formatCount, formatNumberOf } from "../lib/format.ts";
import { useModule } from "../lib/use-module.ts";
import type { DiffRow } from "./diff-rows.ts";

const signs = { same: " ", removed: "−", added: "+" } as const;
const gapLabels = { same: "unchanged", removed: "more removed", added: "more added" } as const;

interface ValueDiffProps {
  readonly title: string;
  readonly before: ValueView;
  readonly after: ValueView;
}

export function ValueDiff({ title, before, after }: ValueDiffProps) {
  const { module, failure } = useModule(() => import("./diff-rows.ts"));
  const diff = useMemo(() => module?.diffValues(before, after), [module, before, after]);
  if (!diff) return <FailureNotice failure={failure} />;
  const isPartial = before.truncated || after.truncated;
  return (
    <section class="diff" aria-label={title}>
      <header>
        <h3>{title}</h3>
        {diff.rows.length > 0 ? (
          <span class="number">
            <span class="added">+{formatCount(diff.added)}</span>{" "}
            <span class="removed">−{formatCount(diff.removed)}</span>
          </span>
        ) : (
          <span class="muted">{isPartial ? "None in the first MiB" : "None"}</span>
        )}
        {before.bytes !== after.bytes && (
          <span class="muted number">
            {formatBytes(before.bytes)} → {formatBytes(after.bytes)}
          </span>
        )}
      </header>
      {diff.rows.length > 0 && (
        // biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users must be able to scroll.
        <div class="diff-rows" tabIndex={0}>
          {diff.rows.map((row, index) => (
            <Row key={index} row={row} />
          ))}
        </div>
      )}
      {diff.isCoarse && (
        <p class="hint">The values differ in too many places to match their lines one by one.</p>
      )}
      {diff.isCut && <p class="hint">Only the first changes are shown.</p>}
      {isPartial && (
        <p class="hint">Only the first MiB is compared. Download the values to compare the rest.</p>
      )}
    </section>
  );
}

function Row({ row }: { readonly row: DiffRow }) {
  if (row.kind === "gap") {
    return <div class="gap">{formatNumberOf(row.lines, `${gapLabels[row.of]} line`)}</div>;
  }
  const [start, changed, end] = row.parts;
  return (
    <div class={row.kind}>
      <span class="line-number">{row.line}</span>
      <span class="sign">{signs[row.kind]}</span>
      <span class="text">
        {start}
        {changed !== "" && <mark>{changed}</mark>}
        {end}
      </span>
    </div>
  );
}
