// Classifies tests by file name. `x.process.test.ts` starts other programs, `x.member.test.ts`
// starts an embedded member, and `x.test.ts` does neither. The imports of a test and its helpers
// show what it starts.
import { posix } from "node:path";
import { importsOf } from "../tidy/source-text.mjs";

/** The kinds, from lightest to heaviest. */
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

/** The folders of test/ whose tests need more than Node. Each declares its own Vitest projects. */
export const suites = ["interop", "install", "generators", "platforms", "deploy", "soak"];

/** Reports whether a file is one of the tests that need only Node. */
export function isTestFile(path) {
  return (
    /\.test\.(?:ts|mjs)$/.test(path) && !suites.some((name) => path.startsWith(`test/${name}/`))
  );
}

/** Reports whether a file is a test or a test helper. */
export function isTestCode(path) {
  return isTestFile(path) || /^test\/|\/testing\//.test(path);
}

/** @type {(path: string) => boolean} Reports whether CI leaves a file to the release check. */
export function isForRelease(path) {
  return path.includes(".release.");
}

export function kindOf(path) {
  return /\.(member|process)\.test\.\w+$/.exec(path)?.[1] ?? "pure";
}

/**
 * Returns how a test file must be isolated:
 *
 * - "shared" reuses a process and its loaded modules.
 * - "isolated" gets a new process, because the test starts programs, measures its process, plants
 *   bugs or replaces the functions of node:fs.
 * - "source" also has Vitest load every module, because the test mocks modules or must avoid the
 *   bundles.
 * - "alone" runs while no other test does, because its name says that it needs a quiet machine.
 */
export function isolationOf(path, text) {
  if (path.includes(".alone.")) return "alone";
  if (/\bvi\.(?:mock|doMock|resetModules)\(/.test(text)) return "source";
  // A bundled adapter has its own error classes, and would not recognize the client's lost replies.
  if (path === "sim/client/client-world.test.ts") return "source";
  // A single AsyncLocalStorage permanently slows every promise in its process. Some warnings are
  // emitted only once in a process, so an earlier file could use them up.
  const needsProcess =
    /memoryUsage|getActiveResourcesInfo|getTimerCount|node:v8|node:async_hooks|emitWarning/.test(
      text,
    );
  return kindOf(path) === "process" || needsProcess || /^(?:sim\/planted|test\/kills)\//.test(path)
    ? "isolated"
    : "shared";
}

/**
 * Returns a tidy problem if a test's imports show that it is heavier than its name says. A name may
 * declare a heavier kind than the imports show. `read` returns a file's text, or undefined.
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
