// Sends SIGKILL to real commands while they hold locks, temporary files and connections. The other
// tests in this directory only reproduce the files that a kill leaves.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import type { MockRequest } from "../../src/operations/backup/s3/testing/mock-s3.ts";
import { Portal } from "../../src/portal.ts";
import { portal } from "./kill-points.ts";
import { createWorkspace, fingerprintOf, serveOnce } from "./workspace.ts";

const launcher = fileURLToPath(new URL("../../bin/portal.cjs", import.meta.url));

async function killWhen(words: readonly string[], moment: Promise<unknown>): Promise<void> {
  const child = spawn(process.execPath, [launcher, ...words], { stdio: "ignore" });
  const exited = once(child, "exit");
  await Promise.race([moment, exited]).finally(() => child.kill("SIGKILL"));
  expect(await exited).toEqual([null, "SIGKILL"]);
}

test("a store comes back from S3 although its backup and its restore are killed", async () => {
  const { s3, root, member, names } = await createWorkspace();
  const stallAt = (matches: (request: MockRequest) => boolean) =>
    new Promise<void>((resolve) => {
      s3.fault = (request) => {
        if (!matches(request)) return undefined;
        s3.fault = () => undefined;
        resolve();
        return "stall";
      };
    });
  const litter = () => names().filter((name) => /^tmp\/portal-s3|\.restoring/.test(name));
  const backup = ["backup", "s3://bucket/backups", `--endpoints=${member.endpoints}`];
  const restore = ["restore", "s3://bucket/backups", "--data-dir", join(root, "data")];
  for (const [words, operation] of [
    [backup, "put"],
    [restore, "get"],
  ] as const) {
    await killWhen(
      words,
      stallAt((one) => one.operation === operation && litter().length > 0),
    );
    expect(litter()).not.toEqual([]);
    await portal(...words);
    expect(litter()).toEqual([]);
  }
  expect(await serveOnce(join(root, "data"))).toEqual(await fingerprintOf(member.client));
});

test("a killed migration resumes", async () => {
  const { member } = await createWorkspace();
  const copy = await Portal.start({ memory: true, listen: "127.0.0.1:0" });
  onTestFinished(() => copy.close());
  const words = ["migrate", `--from=${member.endpoints}`, `--to=${copy.endpoints}`];
  await killWhen(words, expect.poll(() => copy.client.get("key 1")).toBeDefined());
  await member.client.put("key 1", "changed after the kill");
  await portal(...words, "--cut-over");
  expect(await fingerprintOf(copy.client)).toEqual(await fingerprintOf(member.client));
});
