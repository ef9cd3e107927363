import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, test } from "vitest";
import { Status, StatusError } from "../../../base/status.ts";
import { positionBytes } from "../../../wire/write-numbers.ts";
import { CallOrder } from "../call-order.ts";
import { WriteCopies } from "../write-copies.ts";
import { WriteSequence } from "../write-sequence.ts";

const refusal = new StatusError(Status.UNAVAILABLE, "refused", { notExecuted: true });

/** Returns a function that calls a write, with the steps that `UnaryCall` takes for it. */
function connect(keepsOrder = true) {
  const order = new CallOrder(() => keepsOrder);
  const sequence = new WriteSequence({ now: () => 0 });
  return (key: string) => {
    const turn = order.enter({ kind: "write", writes: [{ key: Buffer.from(key) }] });
    const copies = new WriteCopies(sequence, order, turn, undefined);
    return {
      turn,
      copies,
      isReady: () => order.isReady(turn),
      whenReady: () => order.whenReady(turn),
      send(announcement?: Uint8Array) {
        expect(order.isReady(turn)).toBe(true);
        copies.onSent();
        expect(copies.write.admit(announcement)).toBeUndefined();
        return this;
      },
      succeed() {
        copies.end();
        order.finish(turn);
      },
      succeedLate() {
        order.reportPace(turn, 1_000, 1_000);
        this.succeed();
      },
    };
  };
}

test("a write follows one of its key only in the same flight, and not on etcd", async () => {
  const [put, putOnEtcd] = [connect(), connect(false)];
  put("k").send();
  put("k").send();
  putOnEtcd("k").send();
  expect(putOnEtcd("k").isReady()).toBe(false);
  await nextTurn();
  expect(put("k").isReady()).toBe(false);
});

test("a rider gets no number, and is not sent once its flight has left", async () => {
  const put = connect();
  put("k").send();
  expect(put("k").send(Buffer.alloc(positionBytes)).copies.isNumbered).toBe(false);
  const late = put("k");
  late.copies.onSent();
  await nextTurn();
  expect(late.copies.write.admit(undefined)).toBeDefined();
});

test.each(["succeeds", "is refused", "is repeated in doubt"])(
  "a refused write waits until the last rider %s",
  async (fate) => {
    const put = connect();
    const [first, second, third] = [put("k").send(), put("k").send(), put("k").send()];
    await nextTurn();
    for (const { copies } of [first, second]) copies.onFailed(refusal);
    expect(first.isReady()).toBe(false);
    const ready = first.whenReady();
    if (fate === "succeeds") third.succeed();
    else if (fate === "is refused") third.copies.onFailed(refusal);
    else third.copies.restart();
    await ready;
    expect(first.turn.isOvertaken).toBe(fate !== "is refused");
  },
);

test("a backlog on two keys leaves in one flight", async () => {
  const put = connect();
  const [one, other] = [put("a").send(), put("b").send()];
  await nextTurn();
  const backlog = ["a", "b", "a", "b"].map((key) => put(key));
  const ready = backlog[0]!.whenReady();
  one.succeed();
  expect(backlog[0]!.isReady()).toBe(false);
  other.succeed();
  await ready;
  for (const write of backlog) write.send();
});

test("the replies to a slow flight do not search its backlog for writes to overlap", async () => {
  const put = connect();
  const riders = Array.from({ length: 20 }, () => put("k").send());
  await nextTurn();
  const backlog = Array.from({ length: 5 }, () => put("k").turn);
  for (const rider of riders.slice(0, 5)) rider.succeedLate();
  for (const turn of backlog) expect(turn.unclearedWrites).toBe(1);
});
