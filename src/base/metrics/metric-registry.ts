// Exposes metrics in the Prometheus text format. The registry stores only names and callbacks, and
// reads the values at scrape time.

import type { Counter, Histogram } from "./instruments.ts";

export const metricsContentType = "text/plain; version=0.0.4; charset=utf-8; escaping=underscores";

export type Labels = Readonly<Record<string, string>>;

export type Sample = readonly [labels: Labels, value: number];

export type HistogramSample = readonly [labels: Labels, histogram: Histogram];

/** The value of a Prometheus summary. */
export interface Summary {
  /** Pairs of a quantile (from 0 to 1) and its value. */
  readonly quantiles: readonly (readonly [share: number, value: number])[];
  readonly sum: number;
  readonly count: number;
}

type Family = { readonly name: string; readonly help: string } & (
  | { readonly type: "counter" | "gauge"; readonly read: () => Iterable<Sample> }
  | { readonly type: "histogram"; readonly read: () => Iterable<HistogramSample> }
  | { readonly type: "summary"; readonly read: () => Summary }
);

const noLabels: Labels = {};

export class MetricRegistry {
  readonly #families = new Map<string, Family>();

  counter(name: string, help: string, source: Counter | (() => number)): void {
    const read = typeof source === "function" ? source : () => source.value;
    this.#add({ name, help, type: "counter", read: () => [[noLabels, read()]] });
  }

  gauge(name: string, help: string, read: () => number): void {
    this.#add({ name, help, type: "gauge", read: () => [[noLabels, read()]] });
  }

  /**
   * Adds a metric family with labels. The family is omitted from a scrape while it has no samples.
   */
  labelled(
    type: "counter" | "gauge",
    name: string,
    help: string,
    read: () => Iterable<Sample>,
  ): void {
    this.#add({ name, help, type, read });
  }

  histogram(name: string, help: string, histogram: Histogram): void {
    this.#add({ name, help, type: "histogram", read: () => [[noLabels, histogram]] });
  }

  summary(name: string, help: string, read: () => Summary): void {
    this.#add({ name, help, type: "summary", read });
  }

  labelledHistogram(name: string, help: string, read: () => Iterable<HistogramSample>): void {
    this.#add({ name, help, type: "histogram", read });
  }

  /** Returns all metric families, including those that have no samples yet. */
  families(): Family[] {
    return [...this.#families.values()];
  }

  /** Returns the text of all metric families, or of those in `only`, sorted by name. */
  expose(only?: readonly string[]): string {
    const names = [...this.#families.keys()].filter((name) => only?.includes(name) ?? true).sort();
    return names.map((name) => exposeFamily(this.#families.get(name)!)).join("");
  }

  /** Adds a family, replacing any earlier one with the same name. */
  #add(family: Family): void {
    this.#families.set(family.name, family);
  }
}

/** Returns the comment lines that precede a family's samples. */
export function formatHead(name: string, help: string, type: Family["type"]): string {
  return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
}

export function formatSample(name: string, labels: Labels, value: number): string {
  return `${name}${formatLabels(labels)} ${formatNumber(value)}\n`;
}

function exposeFamily({ name, help, type, read }: Family): string {
  let text = "";
  if (type === "histogram") {
    for (const [labels, histogram] of read()) text += formatHistogram(name, labels, histogram);
  } else if (type === "summary") {
    const summary = read();
    for (const [share, value] of summary.quantiles)
      text += formatSample(name, { quantile: String(share) }, value);
    text += formatTotals(name, noLabels, summary);
  } else {
    for (const [labels, value] of read()) text += formatSample(name, labels, value);
  }
  return text === "" ? "" : formatHead(name, help, type) + text;
}

function formatHistogram(name: string, labels: Labels, histogram: Histogram): string {
  let text = "";
  let below = 0;
  for (const [bucket, bound] of histogram.bounds.entries()) {
    below += histogram.counts[bucket]!;
    text += formatSample(`${name}_bucket`, { ...labels, le: formatNumber(bound) }, below);
  }
  text += formatSample(`${name}_bucket`, { ...labels, le: "+Inf" }, histogram.count);
  return text + formatTotals(name, labels, histogram);
}

function formatTotals(name: string, labels: Labels, { sum, count }: Histogram | Summary): string {
  return formatSample(`${name}_sum`, labels, sum) + formatSample(`${name}_count`, labels, count);
}

function formatLabels(labels: Labels): string {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}="${escapeLabel(value)}"`);
  return pairs.length === 0 ? "" : `{${pairs.join(",")}}`;
}

function escapeLabel(value: string): string {
  return value.replaceAll("\\", "\\\\").replaceAll("\n", "\\n").replaceAll('"', '\\"');
}

function formatNumber(value: number): string {
  if (value === Number.POSITIVE_INFINITY) return "+Inf";
  if (value === Number.NEGATIVE_INFINITY) return "-Inf";
  return String(value);
}
