// Applies random arrivals, holds, cancellations and shortages to the queues, and compares the result
// with the order of arrival.

import fc from "fast-check";
import { expect, test } from "vitest";
import { assert } from "../../../base/assert.ts";
import { EtcdErrors } from "../../../wire/errors.ts";
import { CostHistory } from "./cost-history.ts";
import { FairShares } from "./fair-shares.ts";
import { WriteQueues } from "./write-queues.ts";

const kinds = ["plain", "held", "abandoned", "refused", "throws", "large"] as const;
const actions = [
  ...kinds,
  "release",
  "cancel",
  "sweep",
  "propose",
  "makeSpace",
  "denySpace",
] as const;
type Kind = (typeof kinds)[number];

class Call {
  readonly outcomes: string[] = [];
  readonly kind: Kind;
  readonly peer: { address: string };
  cancelled = false;
  onFailed = () => {};

  constructor(kind: Kind, address: string) {
    this.kind = kind;
    this.peer = { address };
  }

  reply() {}

  fail() {
    this.outcomes.push("failed");
    this.onFailed();
  }
}

class World {
  readonly calls: Call[] = [];
  readonly proposed: Call[] = [];
  readonly held: Call[] = [];
  readonly logged: unknown[] = [];
  readonly shares = new FairShares(
    { estimate: () => ({ estimateMs: 1, reads: "nothing" }) } as never,
    new CostHistory(),
  );
  // A message consists of its call's kind.
  readonly queues: WriteQueues = new WriteQueues({
    clock: { now: () => 0 } as never,
    shares: this.shares,
    logger: { error: (_, fields) => this.logged.push(fields?.error) },
    onChecked() {},
    checks: {
      reclaimSpace() {},
      waitsForSpace: (_, message) => {
        if (`${message}` === "throws") throw new Error("the command is malformed");
        return `${message}` === "large" || this.queues.withoutSpace.size > 0;
      },
      accepts(_, call, message) {
        if (`${message}` === "refused") call?.fail(EtcdErrors.stopped.code, "");
        return `${message}` !== "refused";
      },
    },
  });

  arrive(kind: Kind, choice: number) {
    const call = new Call(kind, `host${choice % 2}:${1 + (choice % 3)}`);
    this.calls.push(call);
    call.onFailed = () => kind !== "plain" && this.arrive("plain", choice);
    if (kind !== "held" && kind !== "abandoned") return this.#push(call);
    this.queues.hold(call, () => this.held.push(call));
  }

  act(action: (typeof actions)[number], choice: number) {
    const { queues, shares, calls, held } = this;
    if (action === "release")
      for (const call of held.splice(choice % held.length, 1)) this.#release(call);
    else if (action === "cancel") Object.assign(calls.at(-1 - choice) ?? {}, { cancelled: true });
    else if (action === "sweep")
      for (const write of queues.remove(() => false)) write.fail(EtcdErrors.timeout.code, "");
    else if (action === "makeSpace") queues.reviewSpace(() => "fits");
    else if (action === "denySpace")
      queues.reviewSpace(({ message }) =>
        `${message}` === "large" ? EtcdErrors.noSpace : "waits",
      );
    else if (action !== "propose") this.arrive(action, choice);
    else if (shares.first) {
      const call = shares.first.call as Call;
      queues.shift(shares.first, 1);
      call.outcomes.push("proposed");
      this.proposed.push(call);
    }
  }

  #release(call: Call) {
    if (call.kind === "held" && !call.cancelled) this.#push(call);
    else if (call.outcomes.length === 0) call.fail();
    this.queues.release(call);
  }

  #push(call: Call) {
    const write = this.queues.writeOf(call, call.peer);
    Object.assign(write, { message: Buffer.from(call.kind), end: call.kind.length });
    this.shares.setCaller(write, `user${this.calls.length % 2}`);
    this.queues.push(write, false);
  }
}

test("each write ends once, and those of a connection are proposed in the order of their arrival", () => {
  const steps = fc.array(fc.tuple(fc.constantFrom(...actions), fc.nat(3)), {
    maxLength: 60,
    size: "max",
  });
  fc.assert(
    fc.property(steps, (script) => {
      const world = new World();
      const { calls, proposed, queues } = world;
      for (const step of script) world.act(...step);
      for (const _ of calls)
        for (const action of ["release", "makeSpace", "propose"] as const) world.act(action, 0);
      const byConnection = (all: Call[]) =>
        all
          .toSorted((a, b) => a.peer.address.localeCompare(b.peer.address))
          .map((call) => calls.indexOf(call));
      expect(byConnection(proposed)).toEqual(
        byConnection(calls.filter((call) => proposed.includes(call))),
      );
      for (const { kind, cancelled, outcomes } of calls) {
        expect(outcomes).toHaveLength(1);
        if (!cancelled && kind !== "large")
          expect(outcomes[0] === "proposed").toBe(kind === "plain" || kind === "held");
      }
      const empty = { length: 0, bytes: 0 };
      expect(queues).toMatchObject({ queued: empty, accepted: empty, hasUnchecked: false });
    }),
    { seed: Number(process.env.PORTAL_TEST_SEED ?? 1), numRuns: 300 },
  );
});

test("releases a long run of holds without recursion", () => {
  const { queues } = new World();
  const [first, ...others] = Array.from({ length: 20_000 }, () => new Call("held", "host:1"));
  queues.hold(first!);
  for (const call of others) queues.hold(call, () => queues.release(call));
  queues.release(first!);
  expect([queues.hasUnchecked, others.flatMap(({ outcomes }) => outcomes)]).toEqual([false, []]);
});

test("validates a transaction, which may only read, while an earlier write waits for space", () => {
  const world = new World();
  for (const kind of ["large", "abandoned", "plain", "held"] as const) world.arrive(kind, 0);
  expect(world.held).toEqual([world.calls[1]]);
  world.act("release", 0);
  expect(world.held).toEqual([world.calls[3]]);
});

test("logs an exception in a check, and lets a failed assertion propagate", () => {
  const world = new World();
  world.arrive("throws", 0);
  expect(world.logged).toEqual([new Error("the command is malformed")]);
  const call = new Call("held", "host:1");
  expect(() => world.queues.hold(call, () => assert(false, "a bug"))).toThrow("a bug");
});
