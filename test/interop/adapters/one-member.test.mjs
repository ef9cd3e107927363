// Runs the tests of all adapters on an embedded member and on etcd.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe } from "vitest";
import { Portal } from "../../../src/index.ts";
import { startEtcd } from "../../support/servers.mjs";
import { binary } from "../binaries.mjs";
import { testAdapters } from "./all-adapters.mjs";

describe("embedded", () => {
  testAdapters(async () => {
    const dataDir = mkdtempSync(join(tmpdir(), "portal-adapters-"));
    const portal = await Portal.start({ dataDir });
    const stop = () => portal.close().then(() => rmSync(dataDir, { recursive: true }));
    return { client: portal.client, endpoints: portal.endpoints, stop };
  });
});

describe("etcd", () => {
  testAdapters(async () => {
    const etcd = await startEtcd({ binary: binary("etcd") });
    return { endpoints: [etcd.endpoint], stop: () => etcd.stop() };
  });
});
