// Starts real transports on loopback for tests, with a handler that records what they deliver.

import { expect } from "vitest";
import { type Logger, silentLogger } from "../../../base/log/logger.ts";
import { Random } from "../../../base/random.ts";
import { type Disk, systemDisk } from "../../../io/disk/disk.ts";
import { systemClock } from "../../../io/time/clock.ts";
import type { Message } from "../../raft/message.ts";
import { PeerListener, type PeerListenOptions } from "../peer-listener.ts";
import { PeerServer } from "../peer-server.ts";
import { PeerTransport, type PeerTransportOptions } from "../peer-transport.ts";
import type { TransportHandler } from "../types.ts";

/** A TransportHandler that records every call. */
export class RecordingHandler implements TransportHandler {
  readonly messages: Message[] = [];
  readonly batches: number[] = [];
  readonly unreachable: bigint[] = [];
  readonly snapshotsSent: [bigint, boolean][] = [];
  readonly snapshots: { message: Message; path: string; sizeBytes: number }[] = [];
  readonly removed = new Set<bigint>();
  removedNotices = 0;
  snapshotFolder: string | undefined = undefined;
  readonly gone: bigint[] = [];
  readonly snapshotFailures: unknown[] = [];
  onBatch: ((messages: readonly Message[]) => void) | undefined = undefined;
  onSnapshotHook: (() => Promise<void>) | undefined = undefined;

  onMessages(messages: readonly Message[]): void {
    this.batches.push(messages.length);
    if (this.onBatch !== undefined) this.onBatch(messages);
    else this.messages.push(...messages);
  }
  onUnreachable(id: bigint): void {
    this.unreachable.push(id);
  }
  onSnapshotSent(id: bigint, ok: boolean): void {
    this.snapshotsSent.push([id, ok]);
  }
  isRemoved(id: bigint): boolean {
    return this.removed.has(id);
  }
  onGone(id: bigint): void {
    this.gone.push(id);
  }
  onRemovedFromCluster(): void {
    this.removedNotices++;
  }
  snapshotPath(index: number): string | undefined {
    return this.snapshotFolder && `${this.snapshotFolder}/${index}.snap.db`;
  }
  async onSnapshot(message: Message, path: string, sizeBytes: number): Promise<void> {
    await this.onSnapshotHook?.();
    this.snapshots.push({ message, path, sizeBytes });
  }
  onSnapshotFailed(error: unknown): void {
    this.snapshotFailures.push(error);
  }
}

export interface TestMember {
  readonly id: bigint;
  readonly url: string;
  readonly handler: RecordingHandler;
  readonly transport: PeerTransport;
  readonly server: PeerServer;
  readonly listener: PeerListener;
  close(): Promise<void>;
}

export const testClusterId = 0xc1n;

/** Starts a transport and its listener on loopback, with no peers. */
export async function startMember(
  id: bigint,
  options: Partial<PeerTransportOptions> &
    Partial<Pick<PeerListenOptions, "httpHandler" | "port">> & {
      listenTls?: PeerListenOptions["tls"];
      clusterId?: bigint;
      disk?: Disk;
      readonly log?: Logger;
      serverVersion?: string;
    } = {},
): Promise<TestMember> {
  const scheme = options.listenTls === undefined ? "http" : "https";
  const log = options.log ?? silentLogger;
  const listener = await PeerListener.open({
    host: "127.0.0.1",
    port: options.port ?? 0,
    tls: options.listenTls,
    server: undefined,
    log,
    ...(options.httpHandler === undefined ? {} : { httpHandler: options.httpHandler }),
  });
  const url = `${scheme}://127.0.0.1:${listener.port}`;
  const transport = new PeerTransport(
    {
      identity: {
        memberId: id,
        clusterId: options.clusterId ?? testClusterId,
        peerUrls: [url],
        serverVersion: options.serverVersion ?? "3.7.3",
      },
      tls: options.tls,
      limits: options.limits ?? {},
    },
    { clock: systemClock, disk: options.disk ?? systemDisk, random: new Random(id), log },
  );
  const server = new PeerServer(transport);
  const handler = new RecordingHandler();
  transport.start(handler);
  listener.server = server;
  const close = async (): Promise<void> => {
    await transport.close();
    await listener.close();
  };
  return { id, url, handler, transport, server, listener, close };
}

export async function startMembers(
  count: number,
  options: Parameters<typeof startMember>[1] = {},
): Promise<TestMember[]> {
  const members = await Promise.all(
    Array.from({ length: count }, (_, i) => startMember(BigInt(i + 1), options)),
  );
  introduce(members);
  await expect.poll(() => members.every(isConnected)).toBe(true);
  return members;
}

export function introduce(members: readonly TestMember[]): void {
  for (const one of members) {
    for (const other of members) one.transport.addPeer(other.id, [other.url]);
  }
}

/** Returns whether all four streams to every peer are connected. */
export function isConnected(member: TestMember): boolean {
  return member.transport.health().every(({ id }) => member.transport.streamsWith(id) === 4);
}
