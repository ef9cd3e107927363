import { expect, onTestFinished, test, vi } from "vitest";
import { Random } from "../../../base/random.ts";
import { TxnRequest } from "../../../wire/generated/rpc.ts";
import { anyTxn } from "../../../wire/testing/any-txn.ts";
import { checkTxn } from "../../api/kv/txn-check.ts";
import { CommandField } from "../replica-types.ts";
import { MemberWorld } from "../testing/member-world.ts";
import { TxnRun } from "./txn.ts";

/** Returns a random transaction that passes the API's validation. */
function checkedTxn(random: Random): Buffer {
  const bytes = anyTxn(random);
  try {
    return checkTxn(TxnRequest.decode(bytes), 128) ? checkedTxn(random) : bytes;
  } catch {
    return checkedTxn(random);
  }
}

/** Applies 1,500 random transactions and returns the replies and the final state. */
async function play(seed: number, stepKeys: number) {
  const world = new MemberWorld(1, { stepKeys });
  await world.open();
  await world.grant(1n, 1000);
  const decoded = vi.spyOn(TxnRun.prototype, "run");
  onTestFinished(() => decoded.mockRestore());
  decoded.mockClear();
  const random = new Random(seed);
  const replies = [];
  for (let i = 0; i < 1500; i++) {
    const reply = world.replica.proposeAsync(CommandField.txn, checkedTxn(random));
    replies.push(await reply.then((bytes) => Buffer.from(bytes).toString("hex"), String));
    if (i % 300 === 0) await world.pass(100);
  }
  await world.revoke(1n);
  const state = { replies, keys: world.all(), hash: world.replica.store.hash() };
  await world.close();
  return { state, decoded: decoded.mock.calls.length };
}

test.each([1, 2, 3])(
  "the flat fast path gives the same results as the decoded path (seed %d)",
  async (seed) => {
    // With a step size of one key, only empty transactions take the fast path.
    const [slow, quick] = [await play(seed, 1), await play(seed, 512)];
    expect(quick.state).toEqual(slow.state);
    expect(slow.decoded - quick.decoded).toBeGreaterThan(400);
  },
);
