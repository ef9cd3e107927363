// Tests that the watches of NativeClient resume like those of Client.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { Status } from "../../base/status.ts";
import { patience } from "../../base/testing/patience.ts";
import { Portal, type PortalOptions } from "../../portal.ts";
import { NativeClient } from "../../rpc/native/native-client.ts";
import { FaultyLink } from "../testing/faulty-link.ts";

async function start(options: PortalOptions = { memory: true }): Promise<Portal> {
  const portal = await Portal.start({ ...options, flags: { "listen-native-urls": "127.0.0.1:0" } });
  onTestFinished(() => portal.close());
  return portal;
}

async function watching(portal: Portal, addresses = 1) {
  const link = await FaultyLink.to(portal.nativeEndpoints[0]);
  const client = await NativeClient.connect(Array(addresses).fill(link.address).join());
  onTestFinished(() => link[Symbol.asyncDispose]().then(() => client.close()));
  const onInterrupted = vi.fn();
  const watch = await client.watch("k", {}, { onInterrupted });
  const next = async () => (await watch.next()).value?.kv?.value.toString();
  return { link, client, watch, next, onInterrupted };
}

test("delivers each event once across lost connections, even before the first event", async () => {
  const portal = await start();
  await portal.client.put("k", "before the watch");
  const { link, next, onInterrupted } = await watching(portal);
  for (const value of ["1", "2", "3"]) {
    link.cut();
    await portal.client.put("k", value);
    expect(await next()).toBe(value);
  }
  expect(onInterrupted).toHaveBeenCalled();
});

test("survives a graceful restart of the member", async () => {
  const dataDir = await mkdtemp(join(tmpdir(), "portal-native-watch-"));
  onTestFinished(() => rm(dataDir, { recursive: true }));
  const before = await start({ dataDir });
  const { link, next } = await watching(before);
  const event = next();
  link.isRefusing = true;
  await before.close();
  const after = await start({ dataDir });
  await after.client.put("k", "1");
  link.target = String(after.nativeEndpoints[0]);
  link.isRefusing = false;
  expect(await event).toBe("1");
});

test.each(["compacted", "replaced"])("fails if the store was %s in the meantime", async (what) => {
  const portal = await start();
  const { link, next } = await watching(portal);
  await portal.client.put("k", "1");
  await next();
  link.cut();
  const { client, nativeEndpoints } = what === "replaced" ? await start() : portal;
  link.target = String(nativeEndpoints[0]);
  await client.put("k", "2");
  const { revision } = await client.put("k", "3");
  if (what === "compacted") await client.kv.compact(revision);
  await expect(next()).rejects.toMatchObject({
    code: Status.OUT_OF_RANGE,
    message: expect.stringContaining(what),
  });
});

test.each([1, 2])(
  "closing ends a watch that is resuming on a silent member (%d addresses)",
  async (addresses) => {
    const { link, client, next } = await watching(await start(), addresses);
    link.freeze();
    link.cut();
    link.sent = "";
    const event = next();
    await expect.poll(() => link.sent, patience).not.toBe("");
    await client.close();
    expect(await event).toBeUndefined();
  },
);
