// A test's kind stands in its file's name: `x.process.test.ts` starts other programs, `x.member.test.ts` a real member
// in its own process, and `x.test.ts` neither. What a test starts is told by what it and its helpers import.
import { posix } from "node:path";
import { importsOf } from "../tidy/source-text.mjs";

/** From the lightest to the heaviest. */
const kinds = ["pure", "member", "process"];

const kindOfImport = new Map([
  ["node:child_process", "process"],
  ["playwright-core", "process"],
  ["src/io/process/processes.ts", "process"],
  ["src/scheduler/agent/open-agent.ts", "process"],
  ["portal-kv", "member"],
  ["src/index.ts", "member"],
  ["src/portal.ts", "member"],
  ["src/store/server/start-server.ts", "member"],
]);

/** Of the tests that need Node alone. */
export function isTestFile(path) {
  return /\.test\.(?:ts|mjs)$/.test(path) && !/^test\/(?:interop|install)\//.test(path);
}

/** A test, or what only tests use. */
export function isTestCode(path) {
  return isTestFile(path) || /^test\/|\/testing\/|-testing\.ts$|\/(?:test|fake)-/.test(path);
}

export function kindOf(path) {
  return /\.(member|process)\.test\.\w+$/.exec(path)?.[1] ?? "pure";
}

/**
 * "shared": runs in a process that other files have used, with the modules that they have loaded. "alone": in a new
 * one, since it starts programs, measures its process or plants bugs. "source": also needs vitest to load every module.
 */
export function isolationOf(path, text) {
  if (/\bvi\.(?:mock|doMock|resetModules)\(/.test(text)) return "source";
  // One AsyncLocalStorage slows every promise of its process, for good.
  const needsProcess = /memoryUsage|getActiveResourcesInfo|node:v8|node:async_hooks/.test(text);
  return kindOf(path) === "process" || needsProcess || path.startsWith("sim/planted/")
    ? "alone"
    : "shared";
}

/**
 * The problems, as tidy lists them, of a test whose name promises less than it starts. A name may say more than the
 * imports show. `read` gives the text of a file, or undefined.
 */
export function checkKind(path, read) {
  let needed = { kind: kindOf(path) };
  const files = new Set([path]);
  for (const file of files) {
    for (const { specifier, typeOnly } of importsOf(read(file) ?? "")) {
      if (typeOnly) continue;
      const target = specifier.startsWith(".") ? posix.join(file, "..", specifier) : specifier;
      if (isTestCode(target)) files.add(target);
      const kind = kindOfImport.get(target);
      if (kinds.indexOf(kind) > kinds.indexOf(needed.kind)) needed = { kind, file, target };
    }
  }
  const { kind, file, target } = needed;
  if (target === undefined) return [];
  const name = posix.basename(path).replace(/(?:\.member)?\.test\./, `.${kind}.test.`);
  const message = `is a ${kind} test, since ${file} imports ${target}; call it ${name}`;
  return [{ path, line: 1, message }];
}
