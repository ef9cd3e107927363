// Checks what the manual says about embedding in scripts and under node:cluster.

import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";

async function run(program: string): Promise<string> {
  const DATA = mkdtempSync(join(tmpdir(), "portal-script-"));
  onTestFinished(() => rmSync(DATA, { recursive: true }));
  const head = `import { Client, Portal } from "portal-kv"; const dataDir = process.env.DATA;`;
  const args = ["--input-type=module", "-e", head + program];
  const env = { ...process.env, DATA };
  return (await promisify(execFile)(process.execPath, args, { env })).stdout;
}

test("a script stays alive until it has closed every start", async () => {
  const output = await run(`
    const portals = [await Portal.start({ dataDir }), await Portal.start({ dataDir })];
    const closeNext = async () => {
      await portals.pop().close();
      console.log(portals.length);
      setTimeout(closeNext, portals.length > 0 ? 200 : 60_000).unref();
    };
    await closeNext();
  `);
  expect(output).toBe("1\n0\n");
});

test("a worker of node:cluster is told to connect to the primary's member, and can", async () => {
  const output = await run(`
    import cluster from "node:cluster";
    if (cluster.isPrimary) {
      const portal = await Portal.start({ dataDir });
      cluster.setupPrimary({ exec: "worker", execArgv: process.execArgv });
      cluster.fork({ ENDPOINTS: portal.endpoints.join() }).on("exit", async () => {
        console.log((await portal.client.get("a"))?.text);
        await portal.close();
      });
    } else {
      await Portal.start({ dataDir }).catch((error) => console.log(error.message));
      await new Client(process.env.ENDPOINTS).put("a", "from the worker");
      cluster.worker.disconnect();
    }
  `);
  expect(output).toMatch(
    /another process is using it.*node:cluster.*new Client.*\nfrom the worker/,
  );
});
