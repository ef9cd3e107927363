import { once } from "node:events";
import { expect, test } from "vitest";
import { silentLogger as log } from "../../../base/log/logger.ts";
import type { NetworkConnectOptions } from "../../../io/net/network.ts";
import { SteppedClock } from "../../../io/testing/stepped-clock.ts";
import { MemoryStore } from "../../shared/store/testing/memory-store.ts";
import { CaddyStorage } from "./caddy-storage.ts";
import { DoorGroup } from "./door-group.ts";

class World {
  readonly clock = new SteppedClock();
  readonly store = new MemoryStore(this.clock);
  /** The hosts that drop all packets. The others refuse connections. */
  readonly silent = new Set<string>();

  async door(host: string, acmeDirectory?: string) {
    const { clock } = this;
    const connect = async ({ host: to = "", signal }: NetworkConnectOptions) => {
      if (this.silent.has(to) || this.silent.has(host)) await once(signal as AbortSignal, "abort");
      throw Object.assign(new Error("refused"), { code: "ECONNREFUSED" });
    };
    const store = this.store.client();
    const own = {
      storage: new CaddyStorage("/", acmeDirectory),
      network: { connect },
      onChange() {},
    };
    const group = new DoorGroup(host, { host, port: 80 }, { store, clock, log, ...own });
    group.lease = this.store.grant(600_000).id;
    const announce = (isWorking: boolean) =>
      Promise.all([group.announce(isWorking), clock.advance(1_100)]);
    await announce(true);
    return { group, store, announce };
  }
}

test("the oldest working door of an authority is its issuer", async () => {
  const world = new World();
  const other = await world.door("staging", "https://staging.example/dir");
  const [a, b, c] = [await world.door("a"), await world.door("b"), await world.door("c")];
  const issuers = () => [other, a, b, c].map(({ group }) => group.issuer?.address.host).join();
  expect(issuers()).toBe("staging,a,a,a");
  await a.announce(false);
  await a.announce(true);
  expect(issuers()).toBe("staging,b,b,b");
  world.store.revoke(b.group.lease);
  await world.clock.advance(100);
  expect(issuers()).toBe("staging,c,c,c");
  expect([a.group.isFollower, c.group.isFollower]).toEqual([true, false]);
});

test("a door that loses the store and its peers is cut off within five seconds, and returns", async () => {
  const world = new World();
  const doors = [await world.door("a"), await world.door("b"), await world.door("c")] as const;
  await world.clock.advance(1_000);
  world.silent.add("a");
  doors[0].store.cut();
  await world.clock.advance(4_700);
  expect(doors.map(({ group }) => group.isCutOff)).toEqual([true, false, false]);
  await doors[0].announce(false);
  world.silent.clear();
  await world.clock.until(() => !doors[0].group.isCutOff, 6_000);
});

test.each([
  ["the store is down", ["b", "c"], [], true],
  ["it reaches one peer", ["b", "c"], ["b"], true],
  ["it reaches the store", ["b", "c"], ["b", "c"], false],
  ["it has only one peer", ["b"], ["b"], true],
])("a door stays open if %s", async (_, peers, silent, losesStore) => {
  const world = new World();
  const { group, store } = await world.door("a");
  for (const peer of peers) await world.door(peer);
  for (const peer of silent) world.silent.add(peer);
  if (losesStore) store.cut();
  await world.clock.advance(12_000);
  expect(group.isCutOff).toBe(false);
});
