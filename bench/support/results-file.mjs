// Reads and writes a file of results, which maps each section's name to an object with these fields:
//
//     command, commit, machine   how, on which code and where it ran
//     stealPercent               the share of CPU time that the hypervisor withheld meanwhile
//     reclaimedPages             the pages that the kernel removed from its page cache meanwhile
//     servers                    the name of the server in each role: "peer", "portal" or "commit"
//     rows                       `rows[row][figure][role]` lists the samples in the order of the rounds
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../tools/support.mjs";

/** The source of the tables in the manual. */
export const publishedFile = join(root, "bench/results.json");

export function readResults(file) {
  return JSON.parse(readFileSync(file, "utf8"));
}

/** Replaces the file atomically. Each row takes one line. */
export function writeResults(file, sections) {
  writeFileSync(`${file}.part`, `${format(sections, "")}\n`);
  renameSync(`${file}.part`, file);
}

function format(value, indent, key) {
  if (indent.length > 2 && key !== "rows") return JSON.stringify(value);
  const lines = Object.entries(value).map(
    ([name, field]) => `${indent}  ${JSON.stringify(name)}: ${format(field, `${indent}  `, name)}`,
  );
  return `{\n${lines.join(",\n")}\n${indent}}`;
}
