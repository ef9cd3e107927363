import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { Portal } from "../portal.ts";

const program = `
  import { Client } from "portal-kv";
  const client = new Client({ endpoints: process.argv[1], timeoutMs: Infinity });
  const lock = await client.lock("turn");
  await lock.unlock();
  console.log("done");
`;

test("a program stays alive while it waits for a lock, and exits without closing its client", async () => {
  await using portal = await Portal.start({ memory: true });
  const lock = await portal.client.lock("turn");
  const seats = portal.client.watch({ prefix: "turn/" }, { startRevision: lock.revision + 1 });
  const ended = promisify(execFile)(process.execPath, [
    "--input-type=module",
    "-e",
    program,
    ...portal.endpoints,
  ]);
  await seats.batches().next();
  await lock.unlock();
  expect((await ended).stdout).toBe("done\n");
});
