// Compares Portal's CLI with etcdctl on the commands for keys, leases, endpoints and members. Both
// tools run against the same server, and the same arguments must produce the same output and exit
// code.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, test } from "vitest";
import { allKeys, Client } from "../../../dist/src/client/index.js";
import { retry } from "../../support/until.mjs";
import { startServer } from "../fixtures.mjs";
import { etcdctl, portal } from "./tools.mjs";

const initialKeys = {
  a: "1",
  b: "<&>\u2028é",
  c: 'say "hi"\n\t\x7f',
  "dir/x": "x",
  "dir/y": "y",
  raw: Buffer.from([0xff, 0, 0x80, 65]),
};

/** Defines the comparisons against a server of this kind. They depend on their order. */
export function compareKeyCommands(kind, runPortal = portal.run) {
  let server;
  let client;
  /** The id that replaces the argument "LEASE". */
  let leaseId;
  beforeAll(async () => {
    server = await startServer(kind);
    client = new Client({ endpoints: [server.endpoint] });
    await fresh();
  });
  afterAll(async () => {
    await client?.close();
    await server?.stop();
  });

  async function fresh() {
    await client.delete(allKeys);
    for (const [key, value] of Object.entries(initialKeys)) await client.put(key, value);
  }

  function same(args, { before, input, exitCodeOnly = false } = {}) {
    const what = exitCodeOnly ? "same exit code" : "same";
    const stdin = input === undefined ? "" : ` < ${JSON.stringify(input)}`;
    test(`${what} as etcdctl: ${JSON.stringify(args)}${stdin}`, async () => {
      const words = args.map((word) => (word === "LEASE" ? leaseId : word));
      await before?.();
      const theirs = await etcdctl.run(server.endpoint, words, input);
      await before?.();
      const ours = await runPortal(server.endpoint, words, input);
      if (!exitCodeOnly) assert.equal(mask(ours.stdout), mask(theirs.stdout));
      assert.equal(ours.status, theirs.status, `${ours.stderr}\n--\n${theirs.stderr}`);
    });
  }

  describe.each(["simple", "json", "fields"])("in the format %s", (format) => {
    const w = ["-w", format];
    same(["get", "a", ...w]);
    same(["get", "none", ...w]);
    same(["get", "raw", ...w]);
    same(["get", "a", "d", ...w]);
    same(["get", "", "--prefix", ...w]);
    same(["get", "b", "--from-key", ...w]);
    same(["get", "", "--from-key", "--keys-only", ...w]);
    same(["get", "--prefix", "dir/", "--limit=1", ...w]);
    same(["get", "--prefix", "", "--order=DESCEND", "--sort-by=VALUE", ...w]);
    same(["get", "--prefix", "", "--order", "descend", ...w]);
    same(["get", "--prefix", "", "--hex", ...w]);
    same(["get", "--prefix=true", "--keys-only=false", "dir/", `-w=${format}`]);
    same(["get", "a", "--consistency=s", ...w]);
    same(["get", "--prefix", "dir/", "--stream", ...w]);
    same(["get", "a", "--rev=1000000", ...w]);
    same(["put", "p", "value", ...w], { before: () => client.delete("p") });
    same(["put", "p", "two", "--prev-kv", ...w], {
      before: async () => {
        await client.delete("p");
        await client.put("p", "one");
      },
    });
    same(["put", "p", "--ignore-value", ...w]);
    same(["put", "none-such", "--ignore-value", ...w]);
    same(["put", "p", ...w], { input: "from stdin\n" });
    same(["put", ...w, "--", "p", "-dash"]);
    same(["put", "p", "v", "--lease=7b", ...w]);
    same(["del", "dir/", "--prefix", "--prev-kv", ...w], { before: fresh });
    same(["del", "a", "c", "--range", ...w], { before: fresh });
    same(["del", "none", ...w], { before: fresh });
    for (const input of [
      'mod("a") > "0"\n\nput n 1\nget a\ndel dir/ --prefix\n\nput n 2\n\n',
      'value("a") = "nope"\nversion("zz") = "0"\n\n\nget --prefix dir/\nput "\\x01 q" "a\\tb" --prev-kv\n\n',
      "\n\n\n",
      'create("a") = "0"\n\nput x y\n\nput k "v"\nput k2 \'single quoted\'\n\n',
      'bad("a") = "0"\n\n\n\n',
      'mod("a") = "x"\n\n\n\n',
      "\nput a b\nput a c\n\n\n",
    ]) {
      same(["txn", ...w], { input, before: fresh });
    }
    same(["lease", "grant", "100", ...w]);
    describe("with a leased key", () => {
      beforeAll(async () => {
        const lease = await client.lease(600, { keepAlive: false });
        await client.put("leased", "x", { lease });
        leaseId = lease.id.toString(16);
      });
      same(["get", "leased", ...w]);
      same(["get", "leased", "--hex", ...w]);
      same(["lease", "timetolive", "LEASE", ...w]);
      same(["lease", "timetolive", "LEASE", "--keys", ...w]);
      same(["lease", "keep-alive", "--once", "LEASE", ...w]);
    });
    same(["lease", "timetolive", "abc", ...w]);
    same(["lease", "revoke", "abc", ...w]);
    same(["endpoint", "health", ...w]);
    same(["endpoint", "status", ...w]);
    same(["endpoint", "status", "--cluster", ...w]);
    same(["endpoint", "hashkv", ...w]);
    same(["member", "list", ...w]);
    same(["member", "list", "--hex", ...w]);
    same(["compaction", "999999", ...w]);
    test("same as etcdctl: watch", async () => {
      const { revision } = await client.put("w", "1");
      await client.put("w", "2");
      await client.delete("w");
      const args = ["watch", "w", `--rev=${revision}`, "--prev-kv", ...w];
      const [ours, theirs] = [portal, etcdctl].map((tool) => tool.start(server.endpoint, args));
      for (const watch of [ours, theirs]) await watch.waitForOutput(/DELETE|"type":1/);
      // The lines of the last event arrive separately, and nothing marks their end.
      await sleep(200);
      await retry(() => assert.equal(ours.stdout, theirs.stdout), 10_000);
    });
  });
  same(["lease", "grant", "--", "-5"]);
  same(["lease", "list"]);
  for (const args of [
    ["get"],
    ["get", "a", "b", "--prefix"],
    ["get", "a", "--prefix", "--from-key"],
    ["get", "a", "--keys-only", "--count-only"],
    ["get", "a", "--order=UP"],
    ["get", "a", "-w", "yaml"],
    ["get", "a", "-w", "json", "--print-value-only"],
    ["get", "a", "--print-value-only"],
    ["get", "a", "--count-only", "-w", "fields"],
    ["get", "a", "--consistency=x"],
    ["get", "a", "--nope"],
    ["nope"],
    ["put"],
    ["put", "a", "b", "--lease=xyz"],
    ["del"],
    ["del", "a", "--prefix", "--from-key"],
    ["compaction"],
    ["lease", "grant"],
    ["lease", "grant", "x"],
    ["lease", "revoke", "zz"],
    ["member", "remove", "zz"],
    ["member", "remove", "1234"],
    ["member", "add"],
    ["member", "add", "m2"],
    ["member", "update", "1234"],
    ["watch"],
    ["watch", "a", "b", "--prefix"],
    ["txn", "a"],
  ]) {
    same(args, { exitCodeOnly: true });
  }
}

/**
 * Masks the values that differ between runs, such as revisions, indexes, lease ids and durations.
 */
function mask(output) {
  return output
    .replace(
      /("?(?:revision|Revision|RaftIndex|RaftAppliedIndex|raftIndex|raftAppliedIndex|HashRevision|hash_revision|create_revision|mod_revision|CreateRevision|ModRevision|PrevCreateRevision|PrevModRevision|hash|Hash|dbSize|dbSizeInUse|DBSize|DBSizeInUse)"? ?: ?)-?\d+/g,
      "$1N",
    )
    .replace(/("(?:ID|id|Lease|lease|PrevLease)" ?: ?)[1-9]\d*/g, "$1N")
    .replace(/\blease [0-9a-f]{16}\b/g, "lease L")
    .replace(/found \d+ leases\n(?:[0-9a-f]{16}\n)*/, "found N leases\n") // Leases may expire between the runs.
    .replace(/^[0-9a-f]{16}$/gm, "L")
    .replace(/(remaining\()\d+/g, "$1N")
    .replace(/("ttl" ?: ?|"TTL" : )\d+/g, "$1N")
    .replace(/\d+(\.\d+)?(ms|µs)|\d+\.\d+s/g, "T")
    .replace(/, \d+(\.\d)? [kM]?B, \d+(\.\d)? [kM]?B, \d+%,/g, ", SIZE,")
    .replace(/(, )\d+, \d+, (, , (?:true|false))/g, "$1N, N, $2")
    .replace(/(:\d+, )\d+, \d+$/gm, "$1H, N");
}
