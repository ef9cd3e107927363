// A time series plot, drawn on a canvas by uPlot. The legend shows the values under the pointer, or
// else the latest values, as text that screen readers can read. The cursor is synchronized across
// all plots on a page.

import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { formatClock } from "../lib/format.ts";
import { useStore } from "../lib/store.ts";
import { colour, themeChanges } from "../lib/theme.ts";

export interface PlotLine {
  readonly label: string;
  readonly values: readonly (number | null)[];
}

interface PlotProps {
  readonly title: string;
  /** The timestamp of each value, in milliseconds since the Unix epoch. */
  readonly times: readonly number[];
  readonly lines: readonly PlotLine[];
  readonly format: (value: number) => string;
  /**
   * Minimum upper bound of the y-axis. It keeps noise in a flat line from looking like large
   * spikes.
   */
  readonly minYRange: number;
  /** Minimum time range of the x-axis. */
  readonly minSpanMs: number;
}

const plotHeight = 118;

export function Plot({ title, times, lines, format, minYRange, minSpanMs }: PlotProps) {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const [hovered, setHovered] = useState<number | null>(null);
  const themeChange = useStore(themeChanges);
  const labels = lines.map(({ label }) => label).join("\n");
  const data = useMemo(
    () =>
      [times.map((time) => time / 1000), ...lines.map(({ values }) => values)] as uPlot.AlignedData,
    [times, lines],
  );
  const latest = useRef({ data, format });
  latest.current = { data, format };

  useEffect(() => {
    const element = box.current;
    if (!element) return;
    const names = labels.split("\n");
    const options = plotOptions(element.clientWidth, names, { minYRange, minSpanMs }, (value) =>
      latest.current.format(value),
    );
    const chart = new uPlot(
      { ...options, hooks: { setCursor: [({ cursor }) => setHovered(cursor.idx ?? null)] } },
      latest.current.data,
      element,
    );
    plot.current = chart;
    const resized = new ResizeObserver(() => {
      chart.setSize({ width: element.clientWidth, height: plotHeight });
    });
    resized.observe(element);
    return () => {
      resized.disconnect();
      chart.destroy();
      plot.current = undefined;
    };
  }, [labels, minYRange, minSpanMs, themeChange]);
  useEffect(() => plot.current?.setData(data), [data]);

  const index = hovered !== null && hovered < times.length ? hovered : times.length - 1;
  const shown = lines.map(({ label, values }) => {
    const value = values[index];
    return { label, text: value === null || value === undefined ? "–" : format(value) };
  });
  const isHovered = hovered !== null && times[index] !== undefined;
  return (
    <figure class="plot">
      <figcaption>
        <span class="plot-title">{title}</span>
        {isHovered && <time class="plot-time">{formatClock(times[index] as number)}</time>}
        <ul class="plain legend">
          {shown.map(({ label, text }, line) => (
            <li key={label} class={`line-${line % 6}`}>
              {label !== "" && <span class="legend-label">{label}</span>}
              <span class="number">{text}</span>
            </li>
          ))}
        </ul>
      </figcaption>
      <div ref={box} class="plot-box" aria-hidden="true" />
    </figure>
  );
}

function plotOptions(
  width: number,
  names: readonly string[],
  { minYRange, minSpanMs }: Pick<PlotProps, "minYRange" | "minSpanMs">,
  format: (value: number) => string,
): uPlot.Options {
  const [muted, grid] = [colour("muted"), colour("grid")];
  const axis = { stroke: muted, font: "11px system-ui", ticks: { show: false } };
  return {
    width,
    height: plotHeight,
    padding: [6, 26, 0, 0],
    legend: { show: false },
    cursor: {
      sync: { key: "portal" },
      y: false,
      points: { size: 6 },
      drag: { x: false, y: false },
    },
    scales: {
      x: { range: (_, min, max) => [Math.min(min, max - minSpanMs / 1000), max] },
      y: { range: (_, __, max) => [0, Math.max(max * 1.1, minYRange)] },
    },
    axes: [
      {
        ...axis,
        grid: { show: false },
        size: 26,
        gap: 9,
        space: 70,
        values: (_, ticks) => timeLabels(ticks),
      },
      {
        ...axis,
        grid: { stroke: grid, width: 1 },
        size: 64,
        gap: 6,
        space: 24,
        values: (_, ticks) => ticks.map(format),
      },
    ],
    series: [
      {},
      ...names.map((label, line) => ({
        label,
        stroke: colour(`line-${line % 6}`),
        ...(names.length === 1 && { fill: colour("line-fill") }),
        width: 1.5,
        points: { show: false, filter: isolatedPoints, size: 4, fill: colour(`line-${line % 6}`) },
        spanGaps: false,
      })),
    ],
  };
}

function timeLabels(seconds: readonly number[]): string[] {
  const length = seconds.every((at) => at % 60 === 0) ? "12:00".length : undefined;
  return seconds.map((at) => formatClock(at * 1000).slice(0, length));
}

/**
 * Returns the indexes of values that have a gap on both sides. No line passes through them, so they
 * are drawn as points.
 */
function isolatedPoints({ data }: uPlot, line: number): number[] {
  const has = (index: number) => typeof data[line]?.[index] === "number";
  return Array.from(data[0], (_, index) => index).filter(
    (at) => has(at) && !has(at - 1) && !has(at + 1),
  );
}
