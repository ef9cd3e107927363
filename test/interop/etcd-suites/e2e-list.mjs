// Reads and updates e2e-list.json, which records the status of each test in etcd's e2e suite, and
// generates docs/internals/etcd-e2e.md from it. `e2e.mjs --record` writes both files.
import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

const listFile = fileURLToPath(new URL("../e2e-list.json", import.meta.url));
export const pageFile = fileURLToPath(
  new URL("../../../docs/internals/etcd-e2e.md", import.meta.url),
);

/**
 * Returns an object that maps test names to { verdict: "pass" | "skipped" | "n/a" | "open",
 * seconds?, ci?: true, reason? }.
 */
export function readList() {
  return JSON.parse(readFileSync(listFile, "utf8"));
}

/** Returns the default tests. The full suite would take too long. */
export function ciTests(list) {
  return Object.keys(list).filter((name) => list[name].ci === true);
}

/** Returns the tests that apply to Portal. */
export function applicableTests(list) {
  return Object.keys(list).filter((name) => list[name].verdict !== "n/a");
}

/**
 * Records the results of a run. A failed test keeps its entry, so that a regression is investigated
 * instead of recorded.
 */
export function recordResults(list, tests) {
  const next = { ...list };
  for (const { verdict, name, seconds } of tests) {
    if (verdict === "FAIL" || next[name] === undefined) continue;
    if (verdict === "SKIP")
      next[name] = { reason: "The test skips itself.", ...next[name], verdict: "skipped" };
    else {
      const { reason: _, ...known } = next[name];
      next[name] = { ...known, verdict: "pass", seconds };
    }
  }
  writeFileSync(listFile, `${JSON.stringify(next, null, 2)}\n`);
  writeFileSync(pageFile, pageOf(next));
}

/** Returns the text of docs/internals/etcd-e2e.md. */
export function pageOf(list) {
  const entries = Object.entries(list);
  const of = (wanted) => entries.filter(([, { verdict }]) => verdict === wanted);
  const rows = (verdict) => {
    const names = new Map();
    for (const [name, { reason }] of of(verdict))
      names.set(reason, [...(names.get(reason) ?? []), name]);
    const more = (count) => (count > 0 ? ` and ${count} more` : "");
    return Array.from(names, ([why, all]) => `| ${all[0]}${more(all.length - 1)} | ${why} |`).join(
      "\n",
    );
  };
  const open = of("open");
  const openSection = `
## Open

| Test | Reason |
|---|---|
${rows("open")}
`;
  const seconds = entries.reduce((sum, [, one]) => sum + (one.ci ? (one.seconds ?? 0) : 0), 0);
  return `# etcd's e2e suite on Portal

etcd 3.7.3 has ${entries.length} black-box tests in \`tests/e2e\`. They run unchanged on \`bin/etcd\`, with the real etcdctl and etcdutl:
${of("pass").length} pass, ${of("skipped").length} skip themselves as they do on etcd, ${of("n/a").length} do not apply, and ${open.length === 0 ? "none" : open.length} fail.
\`npm run test:release\` runs ${ciTests(list).length} of the passing tests, in about ${Math.round(seconds / 60)} minutes, and leaves out slower ones.

    node test/interop/e2e.mjs                      # the default tests
    node test/interop/e2e.mjs --all                # all that apply, about half an hour
    node test/interop/e2e.mjs --run TestCtlV3Auth  # by name; --etcd: on the real etcd, --verbose: all output

[The list](../../test/interop/e2e-list.json) has every test. This page is generated from it by \`node test/interop/e2e.mjs --all --record\`.

## Tests that do not apply

| Test | Reason |
|---|---|
${rows("n/a")}

## Tests that skip themselves

| Test | Reason |
|---|---|
${rows("skipped")}
${open.length === 0 ? "" : openSection}`;
}
