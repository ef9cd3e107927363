// Bundles the Raft core from its sources for the model checker. The bundle differs from the product
// in two ways. Each `#private` name becomes `$private`, so that the codec can see all state. The
// exports of the modules that hold rules are assignable, so that a rule can be replaced by its name.
// The product therefore needs no switch for the checker.

import { existsSync, readFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { build, type Plugin } from "esbuild";
import { assert } from "../../src/base/assert.ts";
import * as absences from "../../src/store/raft/doubt/absences.ts";
import * as doubt from "../../src/store/raft/doubt/doubt.ts";
import * as evidence from "../../src/store/raft/doubt/evidence.ts";
import * as judge from "../../src/store/raft/doubt/judge.ts";
import * as patience from "../../src/store/raft/doubt/patience.ts";
import * as remnants from "../../src/store/raft/doubt/remnants.ts";
import * as stepDoubt from "../../src/store/raft/doubt/step-doubt.ts";
import * as election from "../../src/store/raft/election.ts";
import type { LogStorage } from "../../src/store/raft/log-storage.ts";
import type { RawNode } from "../../src/store/raft/raw-node.ts";

export interface Core {
  readonly RawNode: typeof RawNode;
  readonly LogStorage: typeof LogStorage;
  /** Assigning to a function here changes it for every caller in this bundle, and for no other. */
  readonly modules: RuleModules;
}

/** The modules that hold rules, with their paths in src/store/raft. */
const ruleModules = {
  absences: ["doubt/absences.ts", absences],
  doubt: ["doubt/doubt.ts", doubt],
  election: ["election.ts", election],
  evidence: ["doubt/evidence.ts", evidence],
  judge: ["doubt/judge.ts", judge],
  patience: ["doubt/patience.ts", patience],
  remnants: ["doubt/remnants.ts", remnants],
  stepDoubt: ["doubt/step-doubt.ts", stepDoubt],
} as const;

export type RuleModules = { [Name in keyof typeof ruleModules]: (typeof ruleModules)[Name][1] };

const raftFolder = findRaftFolder(dirname(fileURLToPath(import.meta.url)));

export async function loadCore(): Promise<Core> {
  const epilogues = new Map(
    Object.entries(ruleModules).map(([name, [file, exports]]) => [
      resolve(raftFolder, file),
      exposeBindings(name, exports),
    ]),
  );
  const plugin: Plugin = {
    name: "model",
    setup: (bundler) =>
      bundler.onLoad({ filter: /\.ts$/ }, ({ path }) => {
        if (relative(raftFolder, path).startsWith("..")) return undefined;
        const source = readFileSync(path, "utf8").replace(/#(?=[a-z])/g, "$$");
        return { contents: source + (epilogues.get(path) ?? ""), loader: "ts" };
      }),
  };
  const contents = 'export * from "./raw-node.ts"; export * from "./log-storage.ts";';
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: raftFolder },
    bundle: true,
    write: false,
    globalName: "core",
    logLevel: "silent",
    plugins: [plugin],
  });
  return new Function(
    "$modules",
    `${outputFiles[0]?.text}\nreturn { ...core, modules: $modules };`,
  )({});
}

/** Returns code with an accessor for each exported function. Only a module can assign to its own. */
function exposeBindings(moduleName: string, exports: object): string {
  const accessors = Object.entries(exports)
    .filter(([, value]) => typeof value === "function")
    .map(([name]) => `get ${name}() { return ${name}; }, set ${name}($new) { ${name} = $new; }`);
  return `\n$modules.${moduleName} = { ${accessors.join(", ")} };`;
}

/** This module runs both from sim/ and from dist/sim/. */
function findRaftFolder(folder: string): string {
  const candidate = join(folder, "src/store/raft");
  if (existsSync(join(candidate, "raw-node.ts"))) return candidate;
  assert(dirname(folder) !== folder, "the model checker needs the sources of the Raft core");
  return findRaftFolder(dirname(folder));
}
