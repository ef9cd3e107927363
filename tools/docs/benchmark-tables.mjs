// Generates the tables of benchmark results. Each replaces the table that directly follows a line
// `<!-- results: NAME -->`. A section that has never been published contributes no rows.
import { table } from "../../bench/support/report.mjs";
import { formatRatios, formatValue, formatValues, units } from "../../bench/support/results.mjs";
import { summarize, summarizeRatio } from "../../bench/support/spread.mjs";

/** Returns a page's text with current tables. Throws if a published section lacks a row of a layout. */
export function fillTables(text, layouts, results) {
  return text.replace(/^(<!-- results: (\S+) -->\n)(?:\|.*\n)*/gm, (_, marker, name) => {
    if (name === "runs") return `${marker}${formatRuns(results)}\n`;
    if (!layouts[name]) throw new Error(`benchmark-layouts.mjs has no table "${name}"`);
    return `${marker}${formatComparison(layouts[name], results)}\n`;
  });
}

function formatComparison(layout, results) {
  const { heading, section, figures, peer = "etcd", hasRatios = true, names = units } = layout;
  const rows =
    layout.rows ?? Object.keys(results[section]?.rows ?? {}).map((row) => [row, section]);
  const hasRatio = (figure) => hasRatios && figure !== "worst";
  const headings = (figures ?? ["value"]).flatMap((figure) => [
    ...[peer, "Portal"].map((server) => `${server} ${names[figure]}`.trim()),
    ...(hasRatio(figure) ? ["Ratio"] : []),
    ...(layout.commit ? [`${layout.commit} ${names[figure]}`.trim(), "Portal's ratio to it"] : []),
  ]);
  const formatRow = ([label, source, row = label, ownFigure = "value"]) => {
    const found = results[source].rows[row];
    if (!found) throw new Error(`the results of ${source} have no row "${row}"`);
    const cells = (figure) => [
      ...formatCells(figure, found[figure] ?? {}, hasRatio(figure)),
      ...(layout.commit ? formatCommitCells(found[figure], source) : []),
    ];
    return [label, ...(figures ?? [ownFigure]).flatMap(cells)];
  };
  return table([heading, ...headings], rows.filter(([, source]) => results[source]).map(formatRow));
}

function formatCells(figure, { peer, portal }, hasRatio) {
  const ratio = hasRatio && summarizeRatio(portal, peer);
  const format = (samples) =>
    ratio ? formatValue(summarize(samples).median) : formatValues(figure, samples);
  return [format(peer), format(portal), ...(hasRatio ? [formatRatios(ratio)] : [])];
}

function formatCommitCells({ portal, commit }, section) {
  if (!commit) throw new Error(`the results of ${section} lack a commit; measure it with --beside`);
  return [formatValue(summarize(commit).median), formatRatios(summarizeRatio(portal, commit))];
}

/** Lists the sections by machine and commit. The time of a sync varies, so each line shows its range. */
function formatRuns(results) {
  const syncTime = /\d+(?= µs)/;
  const runs = new Map();
  for (const [name, { machine, commit }] of Object.entries(results)) {
    const text = machine.join("; ");
    const origin = `${text.replace(syncTime, "0")} | \`${commit}\``;
    runs.set(origin, [...(runs.get(origin) ?? []), { name, micros: Number(syncTime.exec(text)) }]);
  }
  const lines = Array.from(runs, ([origin, sections]) => {
    const times = sections.map(({ micros }) => micros);
    const range = [...new Set([Math.min(...times), Math.max(...times)])].join(" to ");
    return `| ${sections.map(({ name }) => name).join(", ")} | ${origin.replace(syncTime, range)} |`;
  });
  return ["| Sections | Machine | Commit |", "|---|---|---|", ...lines].join("\n");
}
