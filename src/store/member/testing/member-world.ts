// A test fixture that runs one member on an in-memory disk and database with a manual clock. Tests
// can crash and reopen the member, fill or stall its disk, and record every reply in order.

import { asBuffer } from "../../../base/bytes.ts";
import { type Logger, silentLogger } from "../../../base/log/logger.ts";
import type { StatusCode } from "../../../base/status.ts";
import type { Disk, DiskFile } from "../../../io/disk/disk.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { MemoryDisk, systemError } from "../../../io/testing/memory-disk.ts";
import { KeyValue } from "../../../wire/generated/kv.ts";
import {
  CompactionRequest,
  DeleteRangeRequest,
  DeleteRangeResponse,
  LeaseGrantRequest,
  LeaseRevokeRequest,
  PutRequest,
  PutResponse,
  TxnRequest,
  TxnResponse,
} from "../../../wire/generated/rpc.ts";
import type { DatabaseFiles } from "../../storage/database-files.ts";
import { CommandField } from "../apply/command-field.ts";
import { RepairStatus } from "../damage/repair-status.ts";
import type { Proposer } from "../loop/proposals.ts";
import { type MemberOptions, type OpenedMember, openMember } from "../open-member.ts";
import type { MemberReplica } from "../replica/member-replica.ts";
import { CrashableDatabase, nextTurn } from "./crashable-backend.ts";
import { CrashableDatabases } from "./crashable-databases.ts";

export const testOptions: MemberOptions = {
  dataDir: "/data",
  name: "test",
  peerUrls: ["http://localhost:2380"],
  initialCluster: [{ name: "test", peerUrls: ["http://localhost:2380"] }],
  clusterState: "new",
  clusterToken: "etcd-cluster",
  forceNewCluster: false,
  heartbeatMs: 100,
  preVote: true,
  strictReconfigCheck: true,
  maxLearners: 1,
  snapshotCatchupEntries: 5000,
  cachedLogBytes: 1024 * 1024,
  keptBytes: 32 * 1024 * 1024,
  electionTimeoutMs: 1000,
  leaseCheckpointIntervalMs: 300_000,
  maxRequestBytes: 1024 * 1024,
  maxPendingProposals: 1000,
  maxPendingBytes: 16 * 1024 * 1024,
  requestTimeoutMs: 7000,
  quotaBytes: 1024 * 1024 * 1024,
  flushIntervalMs: 100,
  flushChanges: 1000,
  flushDelayMs: 0,
  flushBytes: 1024 * 1024,
  snapshotCount: 50,
  compactionSleepMs: 10,
  walSegmentBytes: 64 * 1024,
};

export type Outcome =
  | { readonly ok: true; readonly reply: Buffer }
  | { readonly ok: false; readonly code: StatusCode; readonly message: string };

/** Collects the results of proposals by ticket number. Throws if a proposal is answered twice. */
export class Outcomes {
  readonly byTicket = new Map<number, Outcome>();
  readonly order: number[] = [];
  /** Number of tickets that `proposeAll` has issued. */
  issued = 0;
  onOutcome: ((ticket: number, outcome: Outcome) => void) | undefined;

  proposer(ticket: number): Proposer {
    return {
      reply: (source, start, end) =>
        this.#record(ticket, { ok: true, reply: Buffer.from(source.subarray(start, end)) }),
      fail: (code, message) => this.#record(ticket, { ok: false, code, message }),
    };
  }

  #record(ticket: number, outcome: Outcome): void {
    if (this.byTicket.has(ticket)) throw new Error(`ticket ${ticket} was answered twice`);
    this.byTicket.set(ticket, outcome);
    this.order.push(ticket);
    this.onOutcome?.(ticket, outcome);
  }
}

export class MemberWorld {
  readonly disk: MemoryDisk;
  database = new CrashableDatabase();
  readonly databases = new CrashableDatabases(this);
  readonly options: MemberOptions;
  clock = new ManualClock();
  logger: Logger = silentLogger;
  isUnlocked = true;
  repairStatus = new RepairStatus();
  #member: OpenedMember | undefined;
  #lifetime: ProcessLifetime = { isOver: true, stall: () => undefined };
  #stall: { readonly promise: Promise<void>; readonly resolve: () => void } | undefined;

  constructor(seed = 1, options: Partial<MemberOptions> = {}) {
    this.disk = new MemoryDisk(seed);
    this.options = { ...testOptions, ...options };
  }

  get replica(): MemberReplica {
    if (!this.#member) throw new Error("the member is not open");
    return this.#member.replica;
  }

  async open(databases: DatabaseFiles = this.databases): Promise<MemberReplica> {
    this.clock = new ManualClock();
    this.repairStatus = new RepairStatus();
    this.#lifetime = { isOver: false, stall: () => this.#stall?.promise };
    this.#member = await openMember(this.options, {
      clock: this.clock,
      logger: this.logger,
      repairStatus: this.repairStatus,
      disk: diskOfProcess(this.disk, this.#lifetime),
      databases,
      lockFolder: async () => {
        this.isUnlocked = false;
        const release = async () => {
          this.isUnlocked = true;
        };
        return { release };
      },
    });
    return this.#member.replica;
  }

  async close(): Promise<void> {
    const member = this.#member;
    this.#member = undefined;
    await member?.close();
  }

  /**
   * Simulates a power failure. Anything that the old member does afterwards has no effect on the
   * disk.
   */
  async crash(): Promise<void> {
    this.#member = undefined;
    this.#lifetime.isOver = true;
    this.disk.crash();
    await this.databases.crash();
  }

  async reopen(): Promise<MemberReplica> {
    await this.crash();
    return this.open();
  }

  /** Advances the clock in steps, and lets the resulting work run after each step. */
  async pass(ms: number, stepMs = 100): Promise<void> {
    for (let done = 0; done < ms; done += stepMs) {
      this.clock.advance(Math.min(stepMs, ms - done));
      await turns(6);
    }
  }

  /** Blocks all disk writes until `resume` is called. */
  stall(): void {
    let resolve = () => {};
    const promise = new Promise<void>((done) => {
      resolve = done;
    });
    this.#stall = { promise, resolve };
  }

  resume(): void {
    this.#stall?.resolve();
    this.#stall = undefined;
  }

  async put(
    key: string,
    value: string,
    more: Parameters<typeof PutRequest.fromPartial>[0] = {},
  ): Promise<PutResponse> {
    return PutResponse.decode(await this.replica.proposeAsync(...putCommand(key, value, more)));
  }

  async delete(key: string, rangeEnd = ""): Promise<DeleteRangeResponse> {
    const request = DeleteRangeRequest.fromPartial({ key: bytes(key), rangeEnd: bytes(rangeEnd) });
    const message = DeleteRangeRequest.encode(request).finish();
    const reply = await this.replica.proposeAsync(CommandField.deleteRange, message);
    return DeleteRangeResponse.decode(reply);
  }

  async txn(request: Parameters<typeof TxnRequest.fromPartial>[0]): Promise<TxnResponse> {
    const message = TxnRequest.encode(TxnRequest.fromPartial(request)).finish();
    return TxnResponse.decode(await this.replica.proposeAsync(CommandField.txn, message));
  }

  async compact(revision: number): Promise<void> {
    const message = CompactionRequest.encode({ revision, physical: false }).finish();
    await this.replica.proposeAsync(CommandField.compaction, message);
  }

  async grant(id: bigint, ttl: number): Promise<void> {
    await this.replica.proposeAsync(...grantCommand(id, ttl));
  }

  async revoke(id: bigint): Promise<void> {
    await this.replica.proposeAsync(...revokeCommand(id));
  }

  /** Returns the current value of a key. */
  get(key: string): string | undefined {
    return this.all().find((kv) => kv.key === key)?.value;
  }

  all(): ReturnType<typeof dump> {
    return dump(this.replica);
  }
}

/** The lifetime of one simulated process. Once it is over, the process's disk operations fail. */
interface ProcessLifetime {
  isOver: boolean;
  /** Returns a promise that writes must wait for, or undefined if the disk is not stalled. */
  stall(): Promise<void> | undefined;
}

function diskOfProcess(disk: Disk, lifetime: ProcessLifetime): Disk {
  const alive = (): Disk => {
    if (lifetime.isOver) throw systemError("EIO", "the process has crashed");
    return disk;
  };
  return {
    open: async (path, mode) => {
      const file = await alive().open(path, mode);
      const write: DiskFile["write"] = async (source, start, end, position) => {
        await lifetime.stall();
        await file.write(source, start, end, position);
      };
      return {
        write,
        read: (buffer, position) => file.read(buffer, position),
        readNow: (buffer, length, position) => file.readNow(buffer, length, position),
        datasync: () => file.datasync(),
        truncate: (sizeBytes) => file.truncate(sizeBytes),
        size: () => file.size(),
        close: () => file.close(),
      };
    },
    list: async (folder) => alive().list(folder),
    exists: async (path) => alive().exists(path),
    ...(disk.freeBytes && { freeBytes: disk.freeBytes.bind(disk) }),
    makeFolder: async (folder) => alive().makeFolder(folder),
    rename: async (from, to) => alive().rename(from, to),
    remove: async (path) => alive().remove(path),
    syncFolder: async (folder) => alive().syncFolder(folder),
  };
}

/** Proposes the commands in one turn of the event loop, using the next tickets of `outcomes`. */
export function proposeAll(
  world: MemberWorld,
  outcomes: Outcomes,
  commands: readonly Command[],
): void {
  for (const [field, message] of commands) {
    world.replica.propose(field, outcomes.proposer(outcomes.issued++), message, 0, message.length);
  }
}

/** Makes the member take all further proposals of these types for one client's. Its own never wait. */
export function proposeAsClient(replica: MemberReplica, ...fields: CommandField[]): void {
  const propose = replica.propose.bind(replica);
  replica.propose = (field, call, ...command) => {
    if (call && fields.includes(field)) Object.assign(call, { peer: { address: "client:1" } });
    propose(field, call, ...command);
  };
}

export type Command = [CommandField, Uint8Array];

export function putCommand(
  key: string,
  value: string,
  more: Parameters<typeof PutRequest.fromPartial>[0] = {},
): Command {
  const request = PutRequest.fromPartial({ key: bytes(key), value: bytes(value), ...more });
  return [CommandField.put, PutRequest.encode(request).finish()];
}

export function grantCommand(id: bigint, ttl: number): Command {
  const request = LeaseGrantRequest.fromPartial({ ID: id, TTL: ttl });
  return [CommandField.leaseGrant, LeaseGrantRequest.encode(request).finish()];
}

export function revokeCommand(id: bigint): Command {
  const request = LeaseRevokeRequest.fromPartial({ ID: id });
  return [CommandField.leaseRevoke, LeaseRevokeRequest.encode(request).finish()];
}

export function bytes(text: string): Buffer {
  return Buffer.from(text, "latin1");
}

export async function turns(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await nextTurn();
}

/**
 * Returns all keys at a revision (by default the current one), with keys and values decoded as
 * latin1.
 */
export function dump(replica: MemberReplica, revision = 0) {
  const result = replica.store.range({ key: bytes("\0"), rangeEnd: bytes("\0"), revision });
  if ("error" in result) throw new Error(`cannot read revision ${revision}: ${result.error}`);
  return result.kvs.map((encoded) => {
    const kv = KeyValue.decode(encoded);
    return {
      key: asBuffer(kv.key).toString("latin1"),
      value: asBuffer(kv.value).toString("latin1"),
      createRevision: kv.createRevision,
      modRevision: kv.modRevision,
      version: kv.version,
      lease: kv.lease,
    };
  });
}
