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

// Short runs always try the same inputs. Longer runs explore new ones unless a test names its seed.
// fast-check is slow to load, so only the files that use it load it.
if (process.env.PORTAL_TEST_LENGTH === "short") {
  const text = readFileSync(expect.getState().testPath, "utf8");
  if (text.includes('"fast-check"')) (await import("fast-check")).configureGlobal({ seed: 1 });
}
