// Bundles the Raft core from its sources for the model checker. The bundle differs from the product
// in two ways. Each `#private` name becomes `$private`, so that the codec can see all state, and one
// rule can be removed.

import { existsSync, readFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { build, type Plugin } from "esbuild";
import { assert } from "../../src/base/assert.ts";
import type { LogStorage } from "../../src/store/raft/log-storage.ts";
import type { RawNode } from "../../src/store/raft/raw-node.ts";

export interface Core {
  readonly RawNode: typeof RawNode;
  readonly LogStorage: typeof LogStorage;
}

/** Replaces `text`, which must occur exactly once. `file` is relative to src/store/raft. */
export interface Edit {
  readonly file: string;
  readonly text: string;
  readonly replacement: string;
}

const raftFolder = findRaftFolder(dirname(fileURLToPath(import.meta.url)));

export async function loadCore(edits: readonly Edit[] = []): Promise<Core> {
  const sources = editedSources(edits);
  const plugin: Plugin = {
    name: "model",
    setup: (bundler) =>
      bundler.onLoad({ filter: /\.ts$/ }, ({ path }) => {
        if (relative(raftFolder, path).startsWith("..")) return undefined;
        const source = sources.get(path) ?? readFileSync(path, "utf8");
        return { contents: source.replace(/#(?=[a-z])/g, "$$"), loader: "ts" };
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
  return new Function(`${outputFiles[0]?.text}\nreturn core;`)();
}

/** Returns the edited files by path. It throws if the sources no longer have an edit's text. */
export function editedSources(edits: readonly Edit[]): Map<string, string> {
  const sources = new Map<string, string>();
  for (const { file, text, replacement } of edits) {
    const path = resolve(raftFolder, file);
    const parts = (sources.get(path) ?? readFileSync(path, "utf8")).split(text);
    if (parts.length !== 2) {
      throw new Error(
        `Cannot remove a rule: ${file} contains "${text}" ${parts.length - 1} times. Update sim/model/rules.ts.`,
      );
    }
    sources.set(path, parts.join(replacement));
  }
  return sources;
}

/** This module runs both from sim/ and from dist/sim/. */
function findRaftFolder(folder: string): string {
  const candidate = join(folder, "src/store/raft");
  if (existsSync(join(candidate, "raw-node.ts"))) return candidate;
  assert(dirname(folder) !== folder, "the model checker needs the sources of the Raft core");
  return findRaftFolder(dirname(folder));
}
