// Selects the tests of a release that use public interfaces. Such a test is in one of the areas
// below, and it either starts a member or a program, or imports a module with a public export.
// Tests that mock modules are omitted. A mock would not reach the current code, which would then
// use the real thing, such as DNS.
import { posix } from "node:path";
import { isTestCode, kindOf } from "../../../tools/test/kinds.mjs";
import { importsOf } from "../../../tools/tidy/source-text.mjs";
import { declaredExports } from "./release-tree.mjs";

/** The path prefixes of each public interface's tests, in any release. */
const areas = {
  client: ["src/client/", "src/store/server/native/", "test/coming-from.", "test/late-writes."],
  adapters: ["src/adapters/", "test/interop/adapters/"],
  embedded: ["src/portal.", "src/store/server/embedded-", "src/store/server/shared-server."],
  micro: ["src/micro/", "test/micro/", "test/contracts/", "test/service."],
  groupcache: ["src/groupcache/"],
  rpc: ["src/rpc/grpc/", "src/rpc/grpc-js/", "src/rpc/frames/", "src/rpc/native/", "test/grpc-"],
  worker: ["src/scheduler/worker/", "test/worker."],
  commands: ["src/cli/", "test/scheduler/", "test/operate."],
  rest: [
    "src/scheduler/transfer/",
    "src/scheduler/tokens/",
    "src/store/server/member-gateway.",
    "test/security/transfer.",
  ],
  examples: ["test/examples.", "test/store-examples."],
};

/** The path prefixes of the tests that CI runs for every change. */
export const quickPaths = ["src/client/", "src/adapters/", "src/portal."];

/**
 * @param {import("../../../tools/test/repository.mjs").Repository} release With its own product.
 * @param {Set<string>} publicNames
 * @returns {string[]}
 */
export function selectTests(release, publicNames) {
  const prefixes = Object.values(areas).flat();
  // Nearly all code uses the errors and the logger in src/base, so they indicate nothing.
  const isPublic = (path) =>
    !path.startsWith("src/base/") &&
    (path.endsWith("/index.ts") ||
      declaredExports(release.read(path)).some((name) => publicNames.has(name)));
  return release.files
    .filter((path) => /\.test\.\w+$/.test(path) && prefixes.some((start) => path.startsWith(start)))
    .filter((path) => !/\bvi\.(?:mock|doMock)\(/.test(release.read(path)))
    .filter(
      (path) =>
        kindOf(path) !== "pure" ||
        path.startsWith("test/interop/") ||
        importedModules(release, path).some(isPublic),
    );
}

/**
 * Returns the product's modules that a test or its helpers import.
 * @param {import("../../../tools/test/repository.mjs").Repository} release
 * @param {string} test
 */
function importedModules(release, test) {
  const files = new Set([test]);
  for (const file of files) {
    if (!isTestCode(file)) continue;
    for (const { specifier, typeOnly } of importsOf(release.read(file))) {
      if (!typeOnly && specifier.startsWith(".")) files.add(posix.join(file, "..", specifier));
    }
  }
  return [...files].filter((file) => !isTestCode(file));
}
