import { expect, onTestFinished, test, vi } from "vitest";
import { byLength } from "../../../../test/support/length.ts";
import { Random } from "../../../base/random.ts";
import { Permission_Type } from "../../../wire/generated/auth.ts";
import * as rpc from "../../../wire/generated/rpc.ts";
import { anyTxn } from "../../../wire/testing/any-txn.ts";
import { checkTxn } from "../../api/kv/txn-check.ts";
import { AuthInfo } from "../../auth/auth-info.ts";
import { MemberWorld } from "../testing/member-world.ts";
import { AuthGate } from "./auth-gate.ts";
import { CommandField } from "./command-field.ts";
import { TxnRun } from "./txn.ts";

/** Returns a random transaction that passes the API's validation. */
function checkedTxn(random: Random): Buffer {
  const bytes = anyTxn(random);
  try {
    return checkTxn(rpc.TxnRequest.decode(bytes), 128) ? checkedTxn(random) : bytes;
  } catch {
    return checkedTxn(random);
  }
}

interface Codec {
  encode(message: object): { finish(): Uint8Array };
  fromPartial(object: object): object;
}

/** Enables authentication. The user "app" may not write k0 or read k7. */
async function enableUsers({ replica }: MemberWorld): Promise<void> {
  const run = (field: CommandField, codec: Codec, request: object) =>
    replica.proposeAsync(field, codec.encode(codec.fromPartial(request)).finish());
  for (const name of ["root", "app"]) {
    await run(CommandField.authUserAdd, rpc.AuthUserAddRequest, {
      name,
      options: { noPassword: true },
    });
    await run(CommandField.authRoleAdd, rpc.AuthRoleAddRequest, { name });
    await run(CommandField.authUserGrantRole, rpc.AuthUserGrantRoleRequest, {
      user: name,
      role: name,
    });
  }
  for (const [permType, from, to] of [
    [Permission_Type.READ, "k0", "k7"],
    [Permission_Type.WRITE, "k1", "k8"],
  ] as const) {
    const perm = { permType, key: Buffer.from(from), rangeEnd: Buffer.from(to) };
    await run(CommandField.authRoleGrantPermission, rpc.AuthRoleGrantPermissionRequest, {
      name: "app",
      perm,
    });
  }
  await run(CommandField.authEnable, rpc.AuthEnableRequest, {});
}

/** Returns mostly the restricted user, and sometimes root, a stale login or no user. */
function anyPrincipal(random: Random, revision: number): AuthInfo | undefined {
  if (random.chance(0.7)) return new AuthInfo("app", revision);
  return random.pick([
    new AuthInfo("root", revision),
    new AuthInfo("app", revision - 1),
    undefined,
  ]);
}

/** Applies 1,500 random transactions and returns the replies and the final state. */
async function play(seed: number, stepKeys: number, hasUsers = false) {
  const world = new MemberWorld(1, { stepKeys });
  await world.open();
  await world.grant(1n, 1000);
  if (hasUsers) await enableUsers(world);
  const decoded = vi.spyOn(TxnRun.prototype, "run");
  onTestFinished(() => decoded.mockRestore());
  decoded.mockClear();
  const random = new Random(seed);
  const replies = [];
  for (let i = 0; i < 1500; i++) {
    const principal = hasUsers ? anyPrincipal(random, world.replica.auth.revision) : undefined;
    const reply = world.replica.proposeAsync(CommandField.txn, checkedTxn(random), principal);
    replies.push(await reply.then((bytes) => Buffer.from(bytes).toString("hex"), String));
    if (i % 300 === 0) await world.pass(100);
  }
  if (!hasUsers) await world.revoke(1n);
  const state = { replies, keys: world.all(), hash: world.replica.store.hash() };
  await world.close();
  return { state, decoded: decoded.mock.calls.length };
}

test.each(byLength({ short: [1], full: [1, 2, 3] }))(
  "the flat fast path gives the same results as the decoded path (seed %d)",
  async (seed) => {
    // With a step size of one key, only empty transactions take the fast path.
    const [slow, quick] = [await play(seed, 1), await play(seed, 512)];
    expect(quick.state).toEqual(slow.state);
    expect(slow.decoded - quick.decoded).toBeGreaterThan(400);
  },
);

test("the flat fast path permits and refuses the same transactions as the decoded path", async () => {
  const quick = await play(4, 512, true);
  const permits = vi.spyOn(AuthGate.prototype, "permitsFlatTxn").mockReturnValue(false);
  onTestFinished(() => permits.mockRestore());
  const slow = await play(4, 512, true);
  expect(quick.state).toEqual(slow.state);
  expect(slow.decoded - quick.decoded).toBeGreaterThan(150);
  expect(
    quick.state.replies.filter((reply) => /permission denied/.test(reply)).length,
  ).toBeGreaterThan(150);
});
