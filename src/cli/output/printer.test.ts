// Checks the printers against the bytes that etcdctl 3.7.3 prints for the same results.

import { createColors } from "picocolors";
import { describe, expect, test } from "vitest";
import { KeyValue } from "../../client/kv/key-value.ts";
import { rolePermissionsView, userRolesView } from "./auth-views.ts";
import { goJson } from "./go-json.ts";
import { rangeView, txnView } from "./kv-views.ts";
import { leaseTimeToLiveView } from "./lease-views.ts";
import { alarmsView } from "./member-views.ts";
import { createPrinter } from "./printer.ts";
import type { View } from "./view.ts";

const header = {
  clusterId: 10144879847569953045n,
  memberId: 12428976124636271536n,
  revision: 9,
  raftTerm: 2,
};

const kv = new KeyValue({
  key: Buffer.from("a"),
  value: Buffer.from("<1>"),
  createRevision: 8,
  modRevision: 9,
  version: 2,
  lease: 0n,
});

const range = { header, revision: 9, kvs: [kv], count: 1, more: false };
const colors = createColors(false);

const printed = async (format: "simple" | "json" | "fields" | "table", view: View, hex = false) =>
  Buffer.from((await createPrinter(format, { hex, colors }))(view)).toString();

describe("the simple format", () => {
  test("prints a range as text, as hex or as values only", async () => {
    expect(await printed("simple", rangeView(range))).toBe("a\n<1>\n");
    expect(await printed("simple", rangeView(range), true)).toBe("\\x61\n\\x3c\\x31\\x3e\n");
    const valueOnly = { valueOnly: true, countOnly: false };
    expect(await printed("simple", rangeView(range, valueOnly))).toBe("<1>\n");
  });

  test("prints arbitrary bytes unchanged", async () => {
    const printer = await createPrinter("simple", { hex: false, colors });
    const raw = new KeyValue({ ...kv, value: Uint8Array.of(0xff, 0x00) } as never);
    const output = printer(rangeView({ ...range, kvs: [raw] }));
    expect([...(output as Uint8Array)]).toEqual([0x61, 10, 0xff, 0x00, 10]);
  });

  test("prints a transaction's outcome and each result", async () => {
    const put = { header, revision: 9, previous: undefined };
    const report = {
      header,
      succeeded: false,
      steps: [
        { kind: "put", result: put },
        { kind: "range", result: range },
        { kind: "delete", result: { header, revision: 9, deleted: 0, previous: [] } },
      ],
    } as const;
    expect(await printed("simple", txnView(report))).toBe("FAILURE\n\nOK\n\na\n<1>\n\n0\n");
  });

  test("prints the TTL of a live lease and of an expired one", async () => {
    const result = {
      header,
      id: 0x123n,
      ttlMs: 99000,
      ttlSeconds: 99,
      grantedTtlMs: 100000,
      grantedTtlSeconds: 100,
    };
    const keys = [Buffer.from("x"), Buffer.from("y")];
    expect(await printed("simple", leaseTimeToLiveView({ ...result, keys }, { keys: true }))).toBe(
      "lease 0000000000000123 granted with TTL(100s), remaining(99s), attached keys([x y])\n",
    );
    const gone = {
      ...result,
      ttlMs: -1000,
      ttlSeconds: -1,
      grantedTtlMs: 0,
      grantedTtlSeconds: 0,
      keys: [],
    };
    expect(await printed("simple", leaseTimeToLiveView(gone, { keys: false }))).toBe(
      "lease 0000000000000123 already expired\n",
    );
  });
});

test("the json format matches Go's encoder", async () => {
  expect(await printed("json", rangeView(range))).toBe(
    '{"header":{"cluster_id":10144879847569953045,"member_id":12428976124636271536,"revision":9,' +
      '"raft_term":2},"kvs":[{"key":"YQ==","create_revision":8,"mod_revision":9,"version":2,' +
      '"value":"PDE+"}],"count":1}\n',
  );
  expect(goJson({ text: "<&>\u2028é", gone: undefined, none: null })).toBe(
    '{"text":"\\u003c\\u0026\\u003e\\u2028é","none":null}',
  );
});

test("the fields format prints one field per line", async () => {
  expect(await printed("fields", rangeView(range))).toBe(
    [
      '"ClusterID" : 10144879847569953045',
      '"MemberID" : 12428976124636271536',
      '"Revision" : 9',
      '"RaftTerm" : 2',
      '"Key" : "a"',
      '"CreateRevision" : 8',
      '"ModRevision" : 9',
      '"Version" : 2',
      '"Value" : "<1>"',
      '"Lease" : 0',
      '"More" : false',
      '"Count" : 1',
      "",
    ].join("\n"),
  );
});

test("the table format prints key-value pairs and escapes control characters", async () => {
  const output = await printed("table", rangeView(range));
  expect(output).toContain("│ KEY │ VALUE │ CREATED │ MODIFIED │ VERSION │ LEASE │");
  expect(output).toContain("│ a   │ <1>   │       8 │        9 │       2 │       │");
  const nasty = new KeyValue({ ...kv, value: Buffer.from("\x1b[31m") } as never);
  const tamed = await printed("table", rangeView({ ...range, kvs: [nasty] }));
  expect(tamed).toContain("\\x1b[31m");
});

test("prints users, roles and alarms", async () => {
  const role = {
    header,
    permissions: [
      { type: "readwrite", key: Buffer.from("a/"), rangeEnd: Buffer.from("a0") },
      { type: "read", key: Buffer.from("b"), rangeEnd: Buffer.of(0) },
      { type: "write", key: Buffer.from("c"), rangeEnd: Buffer.alloc(0) },
    ],
  } as const;
  expect(await printed("simple", rolePermissionsView("r", role))).toBe(
    [
      "Role r",
      "KV Read:",
      "\t[a/, a0) (prefix a/)",
      "\t[b, <open ended>",
      "KV Write:",
      "\t[a/, a0) (prefix a/)",
      "\tc",
      "",
    ].join("\n"),
  );
  const json = JSON.parse(await printed("json", rolePermissionsView("r", role)));
  expect(json.perm).toEqual([
    { permType: 2, key: "YS8=", range_end: "YTA=" },
    { key: "Yg==", range_end: "AA==" },
    { permType: 1, key: "Yw==" },
  ]);
  const table = await printed("table", rolePermissionsView("r", role));
  for (const words of ["prefix a/", "from b", "readwrite"]) expect(table).toContain(words);
  expect(await printed("simple", userRolesView("u", { header, roles: ["x", "y"] }))).toBe(
    "User: u\nRoles: x y\n",
  );
  const alarms = { header: undefined, alarms: [{ memberId: 7n, alarm: "nospace" as const }] };
  expect(await printed("json", alarmsView(alarms))).toBe('{"alarms":[{"memberID":7,"alarm":1}]}\n');
  expect(await printed("simple", alarmsView(alarms))).toBe("memberID:7 alarm:NOSPACE\n");
  expect(await printed("json", alarmsView({ header: undefined, alarms: [] }))).toBe("{}\n");
});
