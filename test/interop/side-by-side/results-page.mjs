// Writes the section "Results" of docs/reference/clients-under-faults.md.
import { readFileSync, writeFileSync } from "node:fs";
import { availableParallelism, cpus } from "node:os";
import { join } from "node:path";
import { root } from "../../../tools/support.mjs";
import { faults } from "./faults.mjs";
import { findDisadvantages, isStalled } from "./verdict.mjs";

/** @typedef {import("./observe.mjs").Pair} Pair */

const page = join(root, "docs/reference/clients-under-faults.md");
const titles = {
  all: "Clients that know all members",
  faulty: "Clients that know only the faulty member",
  healthy: "Clients that know only a healthy follower",
};
/** @type {Record<string, (report: import("./application.mjs").Report) => boolean>} */
const letters = {
  F: ({ failures }) => Object.keys(failures).some((kind) => kind.endsWith("-failed")),
  L: ({ failures }) => "lease-lost" in failures,
  W: ({ failures }) => "watch-ended" in failures,
  S: isStalled,
};

/** @param {Record<string, Pair[]>} results The pairs by fault. Every fault must be present. */
export function writeResults(results) {
  const missing = Object.keys(faults).find((name) => !(name in results));
  if (missing) throw new Error(`Cannot write ${page}: "${missing}" has no result. Run all faults.`);
  const pairs = Object.values(results).flat();
  const machine = `${availableParallelism()} cores (${cpus()[0].model}) and Node ${process.versions.node}`;
  const disadvantages = Object.entries(results).flatMap(([name, ofFault]) =>
    ofFault.flatMap(findDisadvantages).map((line) => `- ${name}: \`${line}\``),
  );
  const section = [
    "## Results",
    `Portal was worse in ${pairs.filter(isWorse).length} of ${pairs.length} comparisons, on ${machine}.`,
    ...(disadvantages.length > 0 ? [disadvantages.join("\n")] : []),
    ...Object.entries(titles).map(
      ([members, title]) => `### ${title}\n\n${tableOf(results, members)}`,
    ),
    "## Method",
  ].join("\n\n");
  writeFileSync(page, readFileSync(page, "utf8").replace(/## Results.*## Method/s, section));
}

/** @type {(results: Record<string, Pair[]>, members: string) => string} */
function tableOf(results, members) {
  const select = (pairs) => pairs.filter(({ portal }) => portal.usage.members === members);
  const clients = [...new Set(select(results.None).map(({ portal }) => portal.client))];
  const rows = Object.entries(results).flatMap(([name, pairs]) => {
    const cells = clients.map((it) =>
      cellOf(select(pairs).filter(({ portal }) => portal.client === it)),
    );
    return cells.some(Boolean) ? [[name, ...cells]] : [];
  });
  const head = ["Fault", ...clients];
  return [head, head.map(() => "---"), ...rows].map((row) => `| ${row.join(" | ")} |`).join("\n");
}

/** @type {(pairs: Pair[]) => string} */
function cellOf(pairs) {
  const lettersOf = (side) =>
    Object.keys(letters).filter((letter) => pairs.some((pair) => letters[letter](pair[side])));
  const text = ["portal", "etcd"].map((side) => lettersOf(side).join("") || "ok").join("/");
  if (pairs.some(isWorse)) return `**${text}**`;
  return text === "ok/ok" ? "" : text;
}

/** @type {(pair: Pair) => boolean} */
function isWorse(pair) {
  return findDisadvantages(pair).length > 0;
}
