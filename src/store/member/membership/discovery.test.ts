// Tests discovery against a fake registry. Every member gets the same list, and the list never
// exceeds the cluster size.

import { expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { discoverMembers, type Registry } from "./discovery.ts";

class FakeRegistry implements Registry {
  readonly rows = new Map<string, { value: string; createRevision: number }>();
  failures = 0;
  #revision = 1;

  #fail(): void {
    if (this.failures-- > 0) throw new Error("not reachable");
  }
  async get(key: string) {
    this.#fail();
    return this.rows.get(key)?.value;
  }
  async put(key: string, value: string) {
    this.#fail();
    const known = this.rows.get(key);
    this.rows.set(key, { value, createRevision: known?.createRevision ?? this.#revision++ });
  }
  async list(prefix: string) {
    this.#fail();
    const keys = [...this.rows].filter(([key]) => key.startsWith(prefix));
    return keys.map(([key, row]) => ({ key, ...row }));
  }
  async close() {}
}

const sizeKey = "/_etcd/registry/t/_config/size";

function world(size: string | undefined) {
  const registry = new FakeRegistry();
  if (size !== undefined) void registry.put(sizeKey, size);
  const clock = new ManualClock();
  const dependencies = { registry, token: "t", clock, log: silentLogger };
  const join = (name: string, id: bigint) => {
    const own = { name, peerUrls: [`http://${name}:1`, `http://${name}:2`] };
    return discoverMembers(own, id, dependencies);
  };
  /** Advances the clock and lets pending promises settle. */
  const settle = async (ms = 0) => {
    for (let i = 0; i < 30; i++) await Promise.resolve();
    clock.advance(ms);
    for (let i = 0; i < 30; i++) await Promise.resolve();
  };
  return { registry, join, settle };
}

test("gives every member the full list in registration order", async () => {
  const { registry, join, settle } = world("3");
  const all = [join("b", 2n), join("a", 1n)];
  await settle(500);
  all.push(join("c", 3n));
  await settle(500);
  const lists = await Promise.all(all);
  const urls = (name: string) => [`http://${name}:1`, `http://${name}:2`];
  const expected = ["b", "a", "c"].map((name) => ({ name, peerUrls: urls(name) }));
  expect(lists).toEqual([expected, expected, expected]);
  expect(registry.rows.get("/_etcd/registry/t/members/2")?.value).toBe("b=http://b:1,b=http://b:2");
});

test("rejects a new member when the cluster is full, but lets a registered one ask again", async () => {
  const { join } = world("1");
  await join("a", 1n);
  await expect(join("b", 2n)).rejects.toThrow("discovery: cluster is full");
  expect((await join("a", 1n)).length).toBe(1);
});

test("rejects a missing or invalid size with etcd's messages", async () => {
  await expect(world(undefined).join("a", 1n)).rejects.toThrow("discovery: size key not found");
  await expect(world("many").join("a", 1n)).rejects.toThrow("discovery: size key is bad");
});

test("retries while the registry is unreachable", async () => {
  const { registry, join, settle } = world("1");
  registry.failures = 2;
  const joined = join("a", 1n);
  await settle(2000);
  await settle(4000);
  expect((await joined).length).toBe(1);
});
