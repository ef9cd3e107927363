// Callers need not await a release or a renewal, because the lease expires anyway if the store is
// unreachable. These tests rely on Vitest failing on an unhandled rejection, which would otherwise
// crash the process.

import { afterAll, beforeAll, expect, test } from "vitest";
import { Portal } from "../portal.ts";
import { NativeClient } from "../rpc/native/native-client.ts";
import { KeptKeys } from "./lease/kept-keys.ts";

let portal: Portal;

beforeAll(async () => {
  portal = await Portal.start({ memory: true, flags: { "listen-native-urls": "127.0.0.1:0" } });
});
afterAll(() => portal.close());

test("causes no unhandled rejection when a release or renewal is not awaited", async () => {
  const client = portal.client.at(portal.endpoints);
  const lock = await client.lock("lock");
  const leadership = await client.election("election").campaign("us");
  const lease = await client.lease(60);
  const keys = new KeptKeys({}, { client });
  await keys.put("kept", "1");
  await client.close();
  lease.renew();
  lease.revoke();
  client.leases.revoke(lease.id);
  client.leases.keepAliveOnce(lease.id);
  lock.unlock();
  leadership.resign();
  keys.put("kept", "2");
  keys.delete("kept");
  for (let turn = 0; turn < 5; turn++) await new Promise((resolve) => setImmediate(resolve));
  await expect(lease.revoke()).rejects.toMatchObject({ reason: "closed" });
  await expect(keys.put("kept", "3")).rejects.toMatchObject({ reason: "closed" });
  await keys.close();
  keys.put("kept", "4");
  await expect(keys.put("kept", "4")).rejects.toMatchObject({ reason: "closed" });
});

test("causes no unhandled rejection when a native client's lease call is not awaited", async () => {
  const client = await NativeClient.connect({ address: portal.nativeEndpoints[0] ?? "" });
  const { lease } = await client.grantLease(60);
  await client.close();
  client.keepLeaseAlive(lease);
  client.revokeLease(lease);
  for (let turn = 0; turn < 5; turn++) await new Promise((resolve) => setImmediate(resolve));
  await expect(client.revokeLease(lease)).rejects.toThrow("the client is closed");
});
