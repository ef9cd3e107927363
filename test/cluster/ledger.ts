// The model that a crash test compares the store with. It tracks the values that each key may have
// after a kill. Each lane (a writer with its own keys) sends one command at a time, so only its
// last command can be in doubt.

import type { Random } from "../../src/base/random.ts";
import type { EtcdClient } from "../support/etcd-client.mjs";

/** A key's value as text, or undefined if the key does not exist. */
export type Content = string | undefined;

interface PutResponse {
  readonly header: { readonly revision: number };
}
interface RangeResponse {
  readonly header: { readonly revision: number };
  readonly kvs: readonly { readonly key: Uint8Array; readonly value: Uint8Array }[];
}

interface Lane {
  readonly name: string;
  /** The last acknowledged content of each of the lane's keys. */
  readonly acknowledged: Map<string, Content>;
  /** The effect of the command in flight, which may or may not have been applied. */
  inDoubt: Map<string, Content> | undefined;
}

const keysPerLane = 4;

export class Ledger {
  readonly #lanes: Lane[] = [];
  #sequence = 0;
  #highestRevision = 0;
  acknowledgedCount = 0;

  constructor(laneCount: number) {
    for (let index = 0; index < laneCount; index += 1) {
      this.#lanes.push({ name: `lane${index}`, acknowledged: new Map(), inDoubt: undefined });
    }
  }

  /**
   * Writes on all lanes concurrently until `isOver` returns true or the server stops responding.
   */
  async load(client: EtcdClient, random: Random, isOver: () => boolean): Promise<void> {
    await Promise.all(this.#lanes.map((lane) => this.#runLane(lane, client, random, isOver)));
  }

  async #runLane(
    lane: Lane,
    client: EtcdClient,
    random: Random,
    isOver: () => boolean,
  ): Promise<void> {
    while (!isOver()) {
      const { name, request, effect } = this.#nextCommand(lane, random);
      lane.inDoubt = effect;
      let response: PutResponse;
      try {
        response = await client.call<PutResponse>(name, request);
      } catch {
        return;
      }
      lane.inDoubt = undefined;
      for (const [key, content] of effect) lane.acknowledged.set(key, content);
      this.#highestRevision = Math.max(this.#highestRevision, response.header.revision);
      this.acknowledgedCount += 1;
    }
  }

  #nextCommand(lane: Lane, random: Random) {
    this.#sequence += 1;
    const value = `${this.#sequence}:${"x".repeat(random.between(0, 300))}`;
    const key = `${lane.name}/${random.between(0, keysPerLane - 1)}`;
    const dice = random.between(0, 9);
    if (dice === 0) {
      return {
        name: "deleteRange",
        request: { key: Buffer.from(key) },
        effect: new Map([[key, undefined]]),
      };
    }
    if (dice <= 2) {
      // Write all of the lane's keys in one transaction. After a crash, all or none must have
      // changed.
      const keys = Array.from({ length: keysPerLane }, (_, index) => `${lane.name}/${index}`);
      const success = keys.map((each) => ({
        request: { $case: "requestPut", value: put(each, value) },
      }));
      return {
        name: "txn",
        request: { success },
        effect: new Map(keys.map((each) => [each, value])),
      };
    }
    return { name: "put", request: put(key, value), effect: new Map([[key, value]]) };
  }

  /**
   * Returns the differences between the store and the states that the model allows. The store's
   * contents then become the acknowledged state.
   */
  async verify(client: EtcdClient): Promise<string[]> {
    const problems: string[] = [];
    const response = await client.call<RangeResponse>("range", {
      key: Buffer.from("lane"),
      rangeEnd: Buffer.from("lanf"),
    });
    if (response.header.revision < this.#highestRevision) {
      problems.push(
        `the store is at revision ${response.header.revision}, but revision ${this.#highestRevision} was acknowledged`,
      );
    }
    const found = new Map<string, string>();
    for (const { key, value } of response.kvs) {
      found.set(Buffer.from(key).toString(), Buffer.from(value).toString());
    }
    for (const lane of this.#lanes) problems.push(...verifyLane(lane, found));
    for (const key of found.keys()) problems.push(`found a key that was never written: ${key}`);
    return problems;
  }
}

/** Checks one lane and removes its keys from `found`. */
function verifyLane(lane: Lane, found: Map<string, string>): string[] {
  const problems: string[] = [];
  const states = [lane.acknowledged];
  if (lane.inDoubt) states.push(new Map([...lane.acknowledged, ...lane.inDoubt]));
  const keys = new Set(states.flatMap((state) => [...state.keys()]));
  const isState = (state: Map<string, Content>) =>
    [...keys].every((key) => found.get(key) === state.get(key));
  const match = states.findLast(isState);
  if (match === undefined) {
    for (const key of keys) {
      const wanted = states.map((state) => label(state.get(key))).join(" or ");
      problems.push(`${key} is ${label(found.get(key))}, should be ${wanted}`);
    }
  }
  for (const key of keys) {
    const content = found.get(key);
    lane.acknowledged.set(key, content);
    found.delete(key);
  }
  lane.inDoubt = undefined;
  return problems;
}

function label(content: Content): string {
  return content === undefined ? "absent" : (content.split(":")[0] ?? content);
}

function put(key: string, value: string) {
  return { key: Buffer.from(key), value: Buffer.from(value) };
}
