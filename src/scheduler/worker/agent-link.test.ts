// Tests a worker's connection to its agent over a real socket whose listener restarts.
import { mkdtempSync, rmSync, statSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { afterAll, expect, test, vi } from "vitest";
import { patience } from "../../base/testing/patience.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { systemNetwork } from "../../io/net/network.ts";
import { systemClock } from "../../io/time/clock.ts";
import { channelsIn } from "../agent/assignment/worker-channel.ts";
import type {
  AgentMessage,
  ReloadRequest,
  WorkerMessage,
} from "../shared/protocols/worker-messages.ts";
import { SocketLink } from "./agent-link.ts";

const folder = mkdtempSync(join(tmpdir(), "portal-link-"));
const world = { network: systemNetwork, disk: systemDisk, clock: systemClock };
const openChannel = channelsIn({ folder, secret: "secret" }, world);
afterAll(() => rmSync(folder, { recursive: true, force: true }));

async function open() {
  const messages: WorkerMessage[] = [];
  const onMessage = (message: WorkerMessage): void => void messages.push(message);
  const channel = await openChannel({ name: "demo/0", onMessage });
  return { channel, messages };
}

test("resends readiness and progress to a restarted agent", async () => {
  const first = await open();
  const link = new SocketLink(first.channel.path, world);
  const received: AgentMessage[] = [];
  link.listen((message) => received.push(message));
  link.send({ type: "ready" });
  for (let step = 0; step <= 1_000; step++) link.send({ type: "progress", value: step / 1_000 });
  const done = { type: "progress", value: 1 };
  await vi.waitFor(() => expect(first.messages.at(-1)).toEqual(done), patience);
  expect(first.messages[0]).toEqual({ type: "ready" });
  expect(first.messages.length).toBeLessThan(20);
  await first.channel.close();

  link.send({ type: "progress", text: "on my own" });
  const second = await open();
  const all = [{ type: "ready" }, { type: "progress", value: 1, text: "on my own" }];
  await vi.waitFor(() => expect(second.messages).toEqual(all), patience);
  second.channel.send({ type: "stopping", graceMs: 5 });
  await vi.waitFor(() => expect(received).toEqual([{ type: "stopping", graceMs: 5 }]), patience);
  await second.channel.close();
});

test("other users cannot connect to a new socket, whatever the umask", async () => {
  const umask = process.umask(0);
  const { channel } = await open().finally(() => expect(process.umask(umask)).toBe(0));
  expect(statSync(channel.path).mode & 0o022).toBe(0);
  await channel.close();
});

test("a pipe that everyone may read sends a reload only to the primary", async () => {
  const openPipe = channelsIn({ folder, secret: "secret" }, { ...world, isReadableByAll: true });
  const channel = await openPipe({ name: "demo/1", onMessage: () => {} });
  channel.configure({});
  const reader = connect(channel.path);
  await new Promise((resolve) => reader.once("readable", resolve));
  const heard = text(reader);
  const onReload = vi.fn();
  new SocketLink(channel.path, world).listenForReloads(onReload);
  await vi.waitFor(() => {
    channel.send({ type: "reload", id: "2/1" } as ReloadRequest);
    expect(onReload).toHaveBeenCalled();
  }, patience);
  await channel.close();
  expect(await heard).not.toContain("reload");
});
