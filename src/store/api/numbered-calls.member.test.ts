// Sends numbered writes by hand, to test what one user can do with another's numbers.

import { expect, test } from "vitest";
import { freePorts } from "../../../test/support/free-ports.mjs";
import type { RequestStamper } from "../../rpc/grpc/client-types.ts";
import {
  CopyRefusals,
  PrefixAt,
  requestPrefixBytes,
  writePrefixTag,
} from "../../wire/write-numbers.ts";
import { addUser, bytes, type Caller } from "../server/testing/auth-fixture.ts";
import { auditedMember } from "./audit/testing/audited-member.ts";

/** Puts `k` with the given number. All calls use the same id, and a position that is never forgotten. */
function put(caller: Caller, number: number, value: string, { after = 0, isResend = false } = {}) {
  const prefix = Buffer.alloc(requestPrefixBytes);
  writePrefixTag(prefix, requestPrefixBytes);
  prefix.writeDoubleLE(42, PrefixAt.id);
  prefix.writeDoubleLE(1, PrefixAt.since + 8);
  prefix.writeUInt32LE(number, PrefixAt.number);
  prefix.writeUInt32LE(after, PrefixAt.after);
  prefix[PrefixAt.flag] = Number(isResend);
  const stamper: RequestStamper = {
    admit: () => undefined,
    stamp: (source, start, end) => Buffer.concat([prefix, source.subarray(start, end)]),
  };
  const request = { key: bytes("k"), value: bytes(value), prevKv: true };
  return caller.kv.put(request, { ...caller.options, stamper }).then(
    ({ prevKv }) => `after ${Buffer.from(prevKv?.value ?? "nothing")}`,
    ({ message }: Error) => message,
  );
}

test("a user who knows another's id neither gets its replies nor takes its numbers", async () => {
  const { fixture } = await auditedMember();
  await addUser(fixture.caller(), "eve", "e");
  const root = await fixture.enable();
  const eve = await fixture.user("eve", "e");
  await root.put("k");
  await put(root, 1, "secret");
  expect(await put(root, 2, "second")).toBe("after secret");
  const { message } = CopyRefusals.forgotten;
  for (const number of [2, 3])
    for (const isResend of [false, true])
      expect(await put(eve, number, "stolen", { isResend })).toBe(message);
  expect(await put(root, 2, "second", { isResend: true })).toBe("after secret");
  expect(await put(root, 3, "third")).toBe("after second");
});

test("the audit log records a write once, and no copy that was refused", async () => {
  const { fixture, finalRecords } = await auditedMember();
  const caller = fixture.caller();
  for (const isResend of [false, true, false])
    expect(await put(caller, 1, "1", { isResend })).toBe("after nothing");
  expect(await put(caller, 3, "3", { after: 2 })).toBe(CopyRefusals.gap.message);
  expect(await put(caller, 4, "4")).toBe("after 1");
  expect(await put(caller, 2, "2")).toBe(CopyRefusals.skipped.message);
  expect(await finalRecords(/Put/)).toMatchObject([
    { result: "ok", revision: 2, keys: [{ key: "k" }] },
    { result: "ok", revision: 3, keys: [{ key: "k" }] },
  ]);
});

test("another member that returns the first reply records the write as repeated", async () => {
  const urls = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const start = (at: number) =>
    auditedMember({
      name: `m${at}`,
      "listen-peer-urls": urls[at]!,
      "initial-advertise-peer-urls": urls[at]!,
      "initial-cluster": urls.map((url, other) => `m${other}=${url}`).join(),
    });
  const [first, second] = await Promise.all([start(0), start(1)]);
  const [caller, resender] = [first.fixture.caller(), second.fixture.caller()];
  // A linearizable read waits for a leader.
  await expect.poll(() => caller.get("k")).toBe("ok");
  expect(await put(caller, 1, "1")).toBe("after nothing");
  expect(await put(resender, 1, "1", { isResend: true })).toBe("after nothing");
  expect(await put(caller, 2, "2")).toBe("after 1");
  const write = { revision: 2, keys: [{ action: "put", key: "k" }] };
  expect(await second.finalRecords(/Put/)).toMatchObject([{ ...write, result: "repeated" }]);
  expect(await first.finalRecords(/Put/)).toMatchObject([
    { ...write, result: "ok" },
    { revision: 3, result: "ok" },
  ]);
});
