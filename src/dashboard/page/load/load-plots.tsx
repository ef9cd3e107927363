// Plots the recent load of the callers and prefixes that now lead the tables.

import {
  callerLabel,
  type Load,
  type LoadReport,
  prefixLabel,
} from "../../../operations/load/load-report.ts";
import { Plot } from "../components/plot.tsx";
import { formatByteRate, formatMs, formatRate } from "../lib/format.ts";

const maxLines = 3;

/** The title, value, formatter and minimum y-axis range of each measure. */
const measures = [
  ["Calls", (load: Load) => load.calls, formatRate, 10],
  ["Bytes", (load: Load) => load.receivedBytes + load.sentBytes, formatByteRate, 1000],
  ["Time per second", (load: Load) => load.timeMs, formatMs, 10],
] as const;

export function LoadPlots({ history }: { readonly history: readonly LoadReport[] }) {
  const times = history.map(({ at }) => at);
  const callers = history.map(
    (report) => new Map(report.callers.map((row) => [`${callerLabel(row)} ${row.library}`, row])),
  );
  const prefixes = history.map(
    (report) => new Map(report.prefixes.map((row) => [prefixLabel(row.prefix, row.isKey), row])),
  );
  return (
    <section class="plots" aria-label="Plots">
      <PlotsBy subject="caller" times={times} samples={callers} />
      <PlotsBy subject="prefix" times={times} samples={prefixes} />
    </section>
  );
}

interface PlotsByProps {
  readonly subject: string;
  readonly times: readonly number[];
  /** The ranked rows at each time, by label. */
  readonly samples: readonly ReadonlyMap<string, Load>[];
}

function PlotsBy({ subject, times, samples }: PlotsByProps) {
  // Sorting by label keeps the colours when two rows swap places.
  const labels = [...(samples.at(-1)?.keys() ?? [])].slice(0, maxLines).sort();
  if (labels.length === 0) return null;
  const linesOf = (measure: (load: Load) => number) =>
    labels.map((label) => ({
      label,
      values: samples.map((rows) => rows.get(label)).map((row) => (row ? measure(row) : null)),
    }));
  return (
    <>
      {measures.map(([title, measure, format, minYRange]) => (
        <Plot
          key={title}
          title={`${title} by ${subject}`}
          times={times}
          lines={linesOf(measure)}
          format={format}
          minYRange={minYRange}
          minSpanMs={60_000}
        />
      ))}
    </>
  );
}
