// Bugs that are planted in the client and the adapters to test the simulator itself. Each removes one
// safeguard. The simulator must report the rule that it protects within the stated number of seeds.

import { CallOrder } from "../../src/client/connection/call-order.ts";
import { Caller } from "../../src/client/connection/caller.ts";
import type { Access } from "../../src/client/connection/turn.ts";
import { KeyspaceClient } from "../../src/client/keyspace-client.ts";
import { KeyValue } from "../../src/client/kv/key-value.ts";
import { UpdateChain } from "../../src/client/kv/update-chain.ts";
import { TypedKeys } from "../../src/client/typed/typed-keys.ts";
import { Channel } from "../../src/rpc/grpc/client/channel.ts";
import { WriteQueues } from "../../src/store/member/admission/write-queues.ts";
import { Rule } from "../client/call-rules.ts";
import type { SeedSearch } from "./find-seed.ts";
import { replaceGetter, replaceMethod } from "./patch.ts";

export interface PlantedClientBug extends SeedSearch {
  readonly name: string;
  readonly breaks: string;
  /** Plants the bug and returns a function that removes it. */
  readonly plant: () => () => void;
}

export const plantedClientBugs: readonly PlantedClientBug[] = [
  {
    name: "a write without an answer is sent again",
    breaks: Rule.once,
    maxSeeds: 50,
    plant: () =>
      replaceMethod(
        Caller,
        "unary",
        (unary) =>
          function (this: Caller, call, kind, options, ...rest) {
            return unary.bind(this)(call, kind, { ...options, repeatable: true }, ...rest);
          },
      ),
  },
  {
    name: "a loaded session is saved although it was destroyed",
    breaks: Rule.once,
    maxSeeds: 50,
    // The compiled adapters are bundles with their own copy of each class, so the client is patched.
    plant: () =>
      replaceMethod(
        KeyspaceClient,
        "update",
        (update) =>
          function (this: KeyspaceClient, key, change, options) {
            return update.call(this, key, (kv) => change(kv ?? options?.guess?.[0]), options);
          },
      ),
  },
  {
    name: "a write passes an earlier one that is left on a silent member",
    breaks: Rule.keyOrder,
    maxSeeds: 300,
    plant: () =>
      replaceMethod(
        CallOrder,
        "delay",
        (delay) =>
          function (this: CallOrder, turn, cause) {
            if (cause === "member") this.finish(turn);
            return delay.call(this, turn, cause);
          },
      ),
  },
  {
    name: "combined updates all report the modRevision of their write",
    breaks: Rule.revision,
    maxSeeds: 20,
    plant: () =>
      replaceMethod(
        UpdateChain,
        "resultOf",
        (resultOf) =>
          function (this: UpdateChain, ...values) {
            const { current, revision } = resultOf.apply(this, values);
            const asStored = (pair?: KeyValue) =>
              pair && new KeyValue({ ...pair, modRevision: revision });
            return { current: current.map(asStored), revision };
          },
      ),
  },
  {
    name: "writes keep their order only on each key",
    breaks: Rule.writeOrder,
    maxSeeds: 20,
    plant: () => replaceGetter(Channel, "keepsOrder", () => false),
  },
  {
    name: "a member does not keep the place of a held write",
    breaks: Rule.writeOrder,
    maxSeeds: 50,
    plant: () => replaceMethod(WriteQueues, "hold", () => (_call, onTurn) => onTurn?.()),
  },
  {
    name: "writes of a key are pipelined on etcd too",
    breaks: Rule.keyOrder,
    maxSeeds: 20,
    plant: () =>
      replaceMethod(
        CallOrder,
        "markSent",
        (markSent) =>
          function (this: CallOrder, turn) {
            markSent.call(this, turn);
            this.markNumbered(turn);
          },
      ),
  },
  {
    name: "an unlock does not wait for the writes under the lock",
    breaks: Rule.release,
    maxSeeds: 50,
    plant: () => withAccess({ heldSince: undefined }),
  },
  {
    name: "reads do not wait for earlier writes",
    breaks: Rule.keyOrder,
    maxSeeds: 20,
    plant: () => withAccess({ reads: [] }),
  },
  {
    name: "a typed put keeps hidden fields once its view is warm",
    breaks: Rule.sequence,
    maxSeeds: 50,
    plant() {
      const warm = new WeakSet<object>();
      return replaceMethod(
        TypedKeys,
        "put",
        (put) =>
          function (this: TypedKeys<unknown>, key, value, options) {
            const changed = warm.has(this) ? { ...options, hidden: "keep" as const } : options;
            warm.add(this);
            return put.call(this, key, value, changed);
          },
      );
    },
  },
];

/** Overrides a part of what every call declares to `CallOrder`. */
function withAccess(override: Partial<Access>): () => void {
  return replaceMethod(
    CallOrder,
    "enter",
    (enter) =>
      function (this: CallOrder, access) {
        return enter.call(this, { ...access, ...override });
      },
  );
}
