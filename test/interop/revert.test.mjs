// Tests `portal history` and `portal revert` against a real etcd. The tests beside the code use Portal.

import { expect, onTestFinished, test } from "vitest";
import {
  numberedKeys,
  storeCommands,
  undoCommand,
} from "../../src/cli/revert/testing/store-commands.ts";
import { Client } from "../../src/client/index.ts";
import { binary } from "./binaries.mjs";
import { closedEndpoint, startProgram, startServerForTest, temporaryPaths } from "./fixtures.mjs";

const newPath = temporaryPaths("revert");

async function start(args = []) {
  const { endpoint } = await startServerForTest("etcd", { args });
  const client = new Client({ endpoints: endpoint });
  onTestFinished(() => client.close());
  return { endpoint, ...storeCommands(client, endpoint) };
}

test("lists and undoes a deletion, with leases, later changes and a low limit", async () => {
  const { client, run, putAll, contents } = await start(["--max-txn-ops=100"]);
  expect(await run("history", "p/1000")).toMatchObject({ code: 0, out: "" });
  const keys = { ...numberedKeys("p/", 300), "p/\xff": "\0" };
  await putAll(keys);
  const alive = await client.leases.grant({ ttlMs: 600_000 });
  const ended = await client.leases.grant({ ttlMs: 600_000 });
  await client.put("p/alive", "x", { lease: alive.id });
  await client.put("p/ended", "x", { lease: ended.id });
  const { revision } = await client.delete({ prefix: "p/" });
  await ended.revoke();
  await client.put("p/1001", "later");
  expect((await run("history", "p/1000", "--diff")).out).toBe(
    `2 put p/1000\n  +value 0\n${revision} delete p/1000\n  -value 0\n`,
  );
  const { code, out } = await run("revert", String(revision), "--yes");
  expect([code, out.match(/^skip .*/gm)]).toEqual([
    0,
    ["skip p/1001: changed since", "skip p/ended: its lease has ended"],
  ]);
  expect(await contents()).toEqual({ ...keys, "p/1001": "later", "p/alive": "x" });
  expect((await client.get("p/alive")).lease).toBe(alive.id);
  await run(...undoCommand(out), "--yes");
  expect(await contents()).toEqual({ "p/1001": "later" });
});

test("reads compacted keys from etcd's snapshot and from a chain", async () => {
  const { client, run, putAll, contents, compact } = await start();
  const [snapshot, backups] = [newPath("saved.db"), `${newPath("backups")}/`];
  await putAll({ "p/a": "1", "p/b": "1", q: "1" });
  await run("snapshot", "save", snapshot);
  await run("backup", backups);
  await putAll({ "p/b": "2" });
  const { revision } = await client.delete({ prefix: "p/" });
  await run("backup", backups);
  await compact();
  expect((await run("history", "q")).out).toBe("2 put q: 1\n");
  expect((await run("revert", String(revision), "--yes")).err).toContain("pass --from");
  await run("revert", String(revision), "--from", backups, "--yes");
  expect(await contents("p/")).toEqual({ "p/a": "1", "p/b": "2" });
  await run("revert", "--prefix", "p/", "--from", snapshot, "--yes");
  expect(await contents("p/")).toEqual({ "p/a": "1", "p/b": "1" });
});

test("refuses etcd's gRPC proxy, through which a replay would never end", async () => {
  const { client, endpoint, putAll, contents } = await start();
  const before = await putAll({ "p/a": "1" });
  const { revision } = await client.delete("p/a");
  await client.put("other", "");
  const address = await closedEndpoint();
  const flags = [`--endpoints=${endpoint}`, `--listen-addr=${address}`];
  startProgram(binary("etcd"), ["grpc-proxy", "start", ...flags]);
  const { run } = storeCommands(client, address);
  await expect.poll(async () => (await run("get", "other")).code).toBe(0);
  const results = await Promise.all(
    ["history p/a", `revert ${revision} --yes`, `revert --prefix p/ --to ${before} --yes`].map(
      (line) => run(...line.split(" "), "--command-timeout=3s"),
    ),
  );
  const err = expect.stringMatching(/etcd's gRPC proxy.*pass a member's address/s);
  for (const result of results) expect(result).toEqual({ code: 1, out: "", err });
  expect(await contents("p/")).toEqual({});
});
