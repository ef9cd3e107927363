// Formats the report of `portal cluster top`. The numbers are on the left, so that no name can
// misalign them. Names that do not fit beside them continue on the next line.

import {
  callerLabel,
  type Load,
  type LoadField,
  type LoadReport,
  loadFields,
  onlyOwnNotice,
  prefixLabel,
  rowsBelow,
  withoutKeysNotice,
} from "../../operations/load/load-report.ts";
import type { View } from "../output/view.ts";
import type { Colors } from "../terminal/cli-io.ts";
import type { ScreenSize } from "../terminal/full-screen.ts";

/** Each title is as wide as its column. */
const titles: Readonly<Record<LoadField, string>> = {
  calls: "CALLS",
  writes: "WRITE",
  receivedBytes: "   IN",
  sentBytes: "  OUT",
  timeMs: " TIME",
  watches: "WATCH",
  leaseGrants: "GRANT",
  leaseRenewals: "RENEW",
  refusals: "REFUSE",
};
const heads = loadFields.map((field) => titles[field]);
const head = `${heads.join(" ")}  `;
const unlimited = { columns: Number.POSITIVE_INFINITY, rows: Number.POSITIVE_INFINITY };

export function topView(report: LoadReport): View {
  return {
    simple: ({ colors }) => `${topLines(report, colors, unlimited).join("\n")}\n`,
    json: () => report,
    table({ draw }) {
      const callers = report.callers.map((row) => [
        callerLabel(row),
        row.library,
        prefixLabel(row.busiestPrefix),
        ...cells(row),
      ]);
      const prefixes = report.prefixes.flatMap((group) => [
        [prefixLabel(group.prefix, group.isKey), ...cells(group)],
        ...rowsBelow(group).map((row) => [
          `  ${prefixLabel(row.prefix, row.isKey)}`,
          ...cells(row),
        ]),
      ]);
      return [
        summary(report),
        ...warnings(report),
        draw(["CALLER", "LIBRARY", "BUSIEST PREFIX", ...heads], callers, 3),
        draw(["PREFIX", ...heads], prefixes, 1),
      ].join("\n");
    },
  };
}

/** Returns the lines of the report, without the rows for which `size` has no room. */
export function topLines(report: LoadReport, colors: Colors, size: ScreenSize): string[] {
  const { columns } = size;
  const intro = [
    clip(summary(report) + (size === unlimited ? "" : " Press q to quit."), columns),
    ...warnings(report).map((line) => colors.yellow(clip(line, columns))),
  ];
  const callers = report.callers.map((row) => {
    const names = [
      callerLabel(row),
      row.library && `(${row.library})`,
      row.busiestPrefix && `on ${row.busiestPrefix}`,
    ];
    return rowLines(row, names.filter(Boolean), columns);
  });
  const prefixes = report.prefixes.map((group) => [
    ...rowLines(group, [prefixLabel(group.prefix, group.isKey)], columns),
    ...rowsBelow(group).flatMap((row) => {
      const label = prefixLabel(row.prefix, row.isKey);
      const fits = head.length + 2 + widthOf(label) <= columns || !label.startsWith(group.prefix);
      const name = fits ? label : `…${label.slice(group.prefix.length - 1)}`;
      return rowLines(row, [`  ${name}`], columns);
    }),
  ]);
  const total = rowLines(report.total, ["(total)"], columns);
  // Each table has an empty line and a head. The callers get half of the rest, or more if it is free.
  const room = size.rows - intro.length - total.length - 4;
  const shownCallers = firstRows(callers, Math.max(room / 2, room - prefixes.flat().length));
  const shownPrefixes = firstRows(prefixes, room - shownCallers.flat().length);
  const title = (name: string, shown: number, count: number) =>
    colors.bold(clip(head + name + (shown < count ? ` (${shown} of ${count})` : ""), columns));
  return [
    ...intro,
    "",
    title("CALLER", shownCallers.length, report.callerCount),
    ...shownCallers.flat(),
    "",
    title("PREFIX", shownPrefixes.length, report.prefixCount),
    ...shownPrefixes.flat(),
    ...total,
  ];
}

function summary({ members, missing, windowMs }: LoadReport): string {
  const count = members.length + missing.length;
  const share = missing.length > 0 ? `${members.length} of ${count}` : count;
  return `Load per second on ${share} member${count === 1 ? "" : "s"}, over the last ${Math.round(windowMs / 1_000)} s.`;
}

function warnings(report: LoadReport): string[] {
  const lines = report.missing.map(({ name, problem }) => `${name} is missing: ${problem}`);
  const notice = report.onlyOwn ? onlyOwnNotice : withoutKeysNotice(report);
  return notice ? [...lines, notice] : lines;
}

function rowLines(load: Load, names: readonly string[], columns: number): string[] {
  let line = `${cells(load).join(" ")} `;
  const rest = [...names];
  while (rest.length > 0 && widthOf(`${line} ${rest[0]}`) <= columns) line += ` ${rest.shift()}`;
  if (rest.length === 0) return [line];
  const overflow = clip(rest.join(" "), columns);
  return [
    clip(line.trimEnd(), columns),
    " ".repeat(Math.min(head.length, columns - widthOf(overflow))) + overflow,
  ];
}

function firstRows(rows: readonly string[][], maxLines: number): string[][] {
  let lines = 0;
  return rows.filter((row) => {
    lines += row.length;
    return lines <= maxLines;
  });
}

/** Shortens text in the middle, because a caller's line ends with its prefix. */
function clip(text: string, columns: number): string {
  const characters = [...text];
  let clipped = text;
  for (let half = Math.floor((columns - 1) / 2); widthOf(clipped) > columns; half--) {
    clipped = characters.toSpliced(half, characters.length - 2 * half, "…").join("");
  }
  return clipped;
}

/** Counts East Asian characters and emoji as two columns. It overestimates a few others. */
function widthOf(text: string): number {
  return text.replace(/[\u2e80-\u{10ffff}\p{Emoji_Presentation}]/gu, "  ").length;
}

function cells(load: Load): string[] {
  return loadFields.map((field) => cell(field, load[field]).padStart(titles[field].length));
}

function cell(field: LoadField, value: number): string {
  if (value === 0) return "-";
  if (field === "timeMs") return abbreviate(value, ["ms", "s", "ks"]);
  if (field.endsWith("Bytes")) return abbreviate(Math.ceil(value), ["B", "kB", "MB", "GB", "TB"]);
  return abbreviate(value, ["", "k", "M", "G"]);
}

/** Formats a positive number as three characters and a unit. It never rounds down to zero. */
function abbreviate(value: number, [unit, ...larger]: readonly string[]): string {
  if (value >= 999.5 && larger.length > 0) return abbreviate(value / 1_000, larger);
  return `${Number(Math.max(value, 0.1).toFixed(value < 10 ? 1 : 0))}${unit}`;
}
