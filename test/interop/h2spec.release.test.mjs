// Runs h2spec's HTTP/2 conformance cases against a member, over cleartext and over TLS.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { freePorts } from "../support/free-ports.mjs";
import { mainScript, spawnServer } from "../support/servers.mjs";
import { binary } from "./binaries.mjs";
import { outputOf, waitUntilListening } from "./programs/run-program.mjs";

test.each([
  ["http", [], []],
  ["https", ["--auto-tls"], ["-t", "-k"]],
])("a member passes all 145 cases over %s", async (scheme, serverFlags, clientFlags) => {
  const port = await startMember(scheme, serverFlags);
  const flags = ["-h", "127.0.0.1", "-p", String(port), "-P", "/version", "-o", "5"];
  const output = await outputOf(binary("h2spec"), ...flags, ...clientFlags);
  expect(output).toContain("145 tests, 145 passed, 0 skipped, 0 failed");
});

/** Runs a member until the test ends, and resolves to its client port. */
async function startMember(scheme, moreFlags) {
  const dataDir = mkdtempSync(join(tmpdir(), "portal-h2spec-"));
  const [port, peerPort] = await freePorts(2);
  const flags = [
    `--data-dir=${dataDir}`,
    `--listen-client-urls=${scheme}://127.0.0.1:${port}`,
    `--listen-peer-urls=http://127.0.0.1:${peerPort}`,
    // The limit must be finite, because h2spec exceeds it and expects a refusal of the extra stream.
    "--max-concurrent-streams=100",
    ...moreFlags,
  ];
  const server = spawnServer({ command: [process.execPath, mainScript, "server", ...flags] });
  onTestFinished(async () => {
    await server.kill();
    rmSync(dataDir, { recursive: true, force: true });
  });
  await waitUntilListening(server, port);
  return port;
}
