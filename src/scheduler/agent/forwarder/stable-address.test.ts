// The limits of a stable address, on a network without sockets.

import { expect, test } from "vitest";
import { silentLogger as log } from "../../../base/log/logger.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { type EndpointRecord, placeholderRecord } from "../../shared/model/endpoint-records.ts";
import { SpoolSpace } from "./spool.ts";
import { StableAddress, type StableAddressDependencies } from "./stable-address.ts";

type Accept = (client: object) => void;

const tunnel = { port: 2, key: "" };
const connection = () => ({ remoteAddress: "127.0.0.1:1", resume() {} });

async function open(fields: Partial<EndpointRecord>, takenPort?: number) {
  const clock = new ManualClock();
  const listeners = new Map<number, Accept>();
  const network = {
    connect: async () => connection(),
    async listen({ port }: { port: number }, accept: Accept) {
      if (port === takenPort) throw new Error("the address is in use");
      listeners.set(port, accept);
      return { close() {} };
    },
  };
  const dependencies = { network, clock, log, space: new SpoolSpace(), onChange() {} };
  const address = new StableAddress(
    { worker: "web", machine: "" },
    dependencies as unknown as StableAddressDependencies,
  );
  const set = async (more: Partial<EndpointRecord>) => {
    const record = { ...placeholderRecord, port: 1, site: { domains: ["shop.test"] } };
    address.update({ id: "a", agent: "a" }, { ...record, state: "ready", ...more }, 1);
    await clock.pass(200);
  };
  await set(fields);
  return { address, clock, listeners, set };
}

test("in each replacement, only 1,000 clients wait longer than usual", async () => {
  const { address, clock, set } = await open({});
  const client = { isCancelled: () => false, onWithdrawn() {}, onLost() {} };
  for (const _ of ["first", "second"]) {
    await set({ state: "unready", waitMs: 60_000 });
    const waits = Array.from({ length: 1_005 }, () => address.site.pool.connect(client));
    expect(address.report?.isHolding).toBe(true);
    await clock.pass(11_000);
    expect(address.report?.isHolding).toBeUndefined();
    await set({});
    expect((await Promise.all(waits)).filter(Boolean).length).toBe(1_000);
  }
});

test("a detour does not lead to a program that has taken the tunnel's port", async () => {
  const { address } = await open({ tunnel }, tunnel.port);
  expect(address.detourTo(tunnel.port)).toBeUndefined();
});

test("detours leave half of the connections to other clients", async () => {
  const { address, listeners } = await open({ tunnel, expose: { host: "127.0.0.1", port: 3 } });
  expect(address.detourTo(tunnel.port)).toBeDefined();
  for (let i = 0; i < 5_000; i++) listeners.get(3)?.(connection());
  expect(address.detourTo(tunnel.port)).toBeUndefined();
});
