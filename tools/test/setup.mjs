// Runs before each test file, in the process of the tests.
import { readFileSync } from "node:fs";
import { expect } from "vitest";

// The gRPC tests must not depend on a file that this machine's environment names.
delete process.env.GRPC_DEFAULT_SSL_ROOTS_FILE_PATH;

// Vitest compares buffers byte by byte in JavaScript. This tester recognizes equal ones with one
// native call, and leaves all other cases to Vitest. A shared process must add it only once.
const hasTester = Symbol.for("portal.hasBufferTester");
if (!globalThis[hasTester]) {
  globalThis[hasTester] = true;
  expect.addEqualityTesters([
    (a, b) => (Buffer.isBuffer(a) && Buffer.isBuffer(b) && a.equals(b) ? true : undefined),
  ]);
}

// Every run tries the same inputs, unless a search sets another seed. fast-check is slow to load, so
// only the files that use it load it.
if (readFileSync(expect.getState().testPath, "utf8").includes('"fast-check"'))
  (await import("fast-check")).configureGlobal({ seed: Number(process.env.PORTAL_TEST_SEED ?? 1) });
