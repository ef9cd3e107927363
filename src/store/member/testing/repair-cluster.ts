// A test fixture that runs repairing members with real LSM trees, on in-memory disks and a manual clock.

import { orAborted } from "../../../base/async/abort.ts";
import { silentLogger } from "../../../base/log/logger.ts";
import { Random } from "../../../base/random.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { ManualClock, settle } from "../../../io/testing/manual-clock.ts";
import { MemoryDisk } from "../../../io/testing/memory-disk.ts";
import type { KeyValueHash } from "../../mvcc/hash/history-hash.ts";
import { noPeerClient, unreachable } from "../../peer/no-peers.ts";
import type { PeerClient } from "../../peer/peer-client.ts";
import type {
  DatabaseOffer,
  DatabaseRequest,
  Transport,
  TransportHandler,
} from "../../peer/types.ts";
import { LsmDatabaseFiles } from "../../storage/lsm/lsm-database-files.ts";
import { tinyTuning } from "../../storage/testing/tiny-tuning.ts";
import { RepairStatus } from "../damage/repair-status.ts";
import { openRepairingMember, type RepairingMember } from "../repairing-member.ts";
import type { MemberDependencies, MemberOptions } from "../replica/member-options.ts";
import type { MemberReplica } from "../replica/member-replica.ts";
import { putCommand, testOptions } from "./member-world.ts";

export class RepairCluster {
  readonly clock = new ManualClock();
  readonly members = [1, 2, 3].map((number) => new ClusterMember(this, number));
  /** Can delay, change or refuse each offer. */
  onOffer: (offer: DatabaseOffer, request: DatabaseRequest) => Promise<DatabaseOffer> = async (
    offer,
  ) => offer;
  snapshotsSent = 0;
  #writes = 0;

  /** Starts the members and writes some keys. Resolves to the leader and its followers. */
  async start(options: Partial<MemberOptions> = {}) {
    for (const member of this.members) await member.start(options);
    await this.write(20);
    const [second, third] = this.members.filter((member) => member !== this.leader);
    return [this.leader, second, third] as [ClusterMember, ClusterMember, ClusterMember];
  }

  get leader(): ClusterMember | undefined {
    return this.members.find((member) => member.serving?.isLeader && !member.isCut);
  }

  /** Writes new keys through the leader, and lets the members flush them. */
  async write(count: number): Promise<void> {
    await this.until(() => this.leader);
    const put = () =>
      this.leader?.replica.proposeAsync(
        ...putCommand(`key${this.#writes++}`, "precious".repeat(8)),
      );
    await this.run(Promise.all(Array.from({ length: count }, put)));
    await this.pass(600);
  }

  /** Waits until all running members serve every key that was written, with equal hashes. */
  async healed(): Promise<void> {
    const running = this.members.filter((member) => member.running);
    const isWhole = ({ serving, status }: ClusterMember) =>
      serving?.store.keyCount === this.#writes && status.damages.length === 0;
    await this.until(() => running.every(isWhole));
    await this.write(1);
    await this.until(() => running.every(isWhole));
    const hashes = new Set(running.map(({ replica }) => JSON.stringify(replica.store.hashKv(0))));
    if (hashes.size > 1) throw new Error(`the hashes differ: ${[...hashes]}`);
  }

  async until(holds: () => unknown, limitMs = 30_000): Promise<void> {
    for (const endMs = this.clock.now() + limitMs; !holds(); await settle()) {
      if (this.clock.now() > endMs) {
        const states = this.members.map(({ failure, status }) => failure?.stack ?? status.damages);
        throw new Error(`timed out waiting for ${holds}: ${JSON.stringify(states)}`);
      }
      this.clock.advance(25);
    }
  }

  pass(ms: number): Promise<void> {
    const endMs = this.clock.now() + ms;
    return this.until(() => this.clock.now() >= endMs);
  }

  async run<Result>(work: Promise<Result>): Promise<Result> {
    const settled: unknown[] = [];
    void Promise.allSettled([work]).then((one) => settled.push(one));
    await this.until(() => settled.length);
    return work;
  }

  readonly peerClient: PeerClient = {
    ...noPeerClient,
    members: async (url) => {
      const { replica } = this.#at(url);
      return { clusterId: replica.clusterId, members: replica.members() };
    },
    downgradeEnabled: async (url) =>
      this.#at(url)
        .replica.readIndexAsync()
        .then(() => false),
    hashKv: async (url, _, revision) => {
      const { store } = this.#at(url).replica;
      const hash = store.hashKv(revision) as KeyValueHash;
      return { ...hash, hashRevision: hash.revision, currentRevision: store.currentRevision };
    },
    fetchDatabase: async (url, request, signal) => {
      const offer = this.#at(url).handler?.offerDatabase?.(request, signal) ?? unreachable();
      return this.onOffer(await offer, request);
    },
  };

  #at(url: string): ClusterMember {
    const member = this.members.find((one) => one.peerUrls.includes(url) && !one.isCut);
    if (!member) throw new Error(`${url} is unreachable`);
    return member;
  }
}

export class ClusterMember {
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly disk: MemoryDisk;
  id = 0n;
  status = new RepairStatus();
  running: RepairingMember | undefined;
  serving: MemberReplica | undefined;
  handler: TransportHandler | undefined;
  failure: Error | undefined;
  isCut = false;
  exited = new AbortController();
  freeBytes = async () => Number.POSITIVE_INFINITY;
  readonly #cluster: RepairCluster;
  #process = { isDead: false };

  constructor(cluster: RepairCluster, number: number) {
    this.#cluster = cluster;
    this.name = `m${number}`;
    this.peerUrls = [`http://m${number}.test:2380`];
    this.disk = new MemoryDisk(number);
  }

  get replica(): MemberReplica {
    if (!this.serving) throw new Error(`${this.name} is not serving`);
    return this.serving;
  }

  get activity(): string {
    return this.status.damages[0]?.activity ?? "";
  }

  async start(options: Partial<MemberOptions> = {}, more: Partial<MemberDependencies> = {}) {
    const { members: initialCluster, peerClient, clock: shared } = this.#cluster;
    const process = { isDead: false };
    this.#process = process;
    this.exited = new AbortController();
    this.status = new RepairStatus();
    this.failure = undefined;
    const disk = new Proxy(this.disk, {
      get: (target, key: keyof Disk) =>
        process.isDead ? () => new Promise(() => {}) : (target as Disk)[key]?.bind(target),
    });
    const clock = {
      now: () => shared.now(),
      wallNow: () => shared.wallNow(),
      setTimer: (ms: number, fire: () => void) =>
        shared.setTimer(ms, () => process.isDead || fire()),
    };
    const databases = new LsmDatabaseFiles({ ...tinyTuning, blockBytes: 1024 }, { disk, clock });
    databases.freeBytes = () => this.freeBytes();
    const set = (change: Partial<ClusterMember>) => process.isDead || Object.assign(this, change);
    const { name, peerUrls } = this;
    const opening = openRepairingMember(
      {
        ...testOptions,
        name,
        peerUrls,
        initialCluster,
        snapshotCount: 10,
        walSegmentBytes: 4096,
        ...options,
      },
      {
        clock,
        disk,
        databases,
        peerClient,
        logger: silentLogger,
        random: new Random(initialCluster.indexOf(this) + shared.now()),
        repairStatus: this.status,
        lockFolder: async () => ({ release: async () => {} }),
        createTransport: ({ memberId }) => this.#transport(memberId),
        ...more,
      },
      {
        onOpened: ({ replica }) => set({ serving: replica }),
        onSuspended: () => set({ serving: undefined }),
        onFatal: (failure) => set({ failure, serving: undefined }),
        onRemoved: () => {},
      },
    );
    this.running = await this.#cluster.run(opening);
  }

  async stop(): Promise<void> {
    await this.#cluster.run(Promise.resolve(this.running?.close()));
    this.running = this.serving = undefined;
  }

  cutPower(): void {
    this.#process.isDead = true;
    this.exited.abort();
    this.running = this.serving = this.handler = undefined;
    this.disk.crash();
  }

  /** Lists the table files under a directory such as the member's or its quarantine. */
  async tables(folder = "/data/member"): Promise<string[]> {
    const paths: string[] = [];
    for (const id of await this.disk.list(`${folder}/tables`))
      for (const name of await this.disk.list(`${folder}/tables/${id}`))
        paths.push(`${folder}/tables/${id}/${name}`);
    return paths;
  }

  /** Changes one bit of every value, durably and also for the files that are open. */
  async flipBits(): Promise<void> {
    for (const path of await this.tables()) {
      const bytes = this.disk.bytesOf(path);
      bytes.write(bytes.toString("latin1").replaceAll("precious", "Precious"), "latin1");
      this.disk.replace(path, bytes);
    }
  }

  /** Damages every value and lets the scrubber find that. */
  async damage(): Promise<void> {
    await this.flipBits();
    await this.#cluster.run(this.replica.scrub());
  }

  /** Damages the database, and waits until the member has left service to download another. */
  async suspend(): Promise<void> {
    const { replica } = this;
    await this.damage();
    await this.#cluster.until(() => this.serving !== replica);
  }

  #transport(memberId: bigint): Transport {
    this.id = memberId;
    const process = this.#process;
    const peers = new Set<bigint>();
    const reach = (to: bigint) =>
      peers.has(to) && !this.isCut && !process.isDead
        ? this.#cluster.members.find(({ id, isCut }) => id === to && !isCut)?.handler
        : undefined;
    return {
      start: (handler) => {
        this.handler = handler;
      },
      send: (messages) => {
        for (const one of messages) queueMicrotask(() => reach(one.to)?.onMessages([one]));
      },
      invite: async (message) => {
        const peer = reach(message.to);
        const pulled = peer?.onInvitation?.(message, () => {}) ?? unreachable();
        const { exited } = this.#cluster.members.find(({ id }) => id === message.to) ?? this;
        const hasPulled = await orAborted(pulled, exited.signal).catch((error: unknown) =>
          peer?.onSnapshotFailed?.(error),
        );
        if (hasPulled !== false) this.handler?.onSnapshotSent(message.to, hasPulled === true);
        return hasPulled !== false;
      },
      sendSnapshot: ({ to }) => {
        this.#cluster.snapshotsSent++;
        queueMicrotask(() => this.handler?.onSnapshotSent(to, false));
      },
      takesArchives: () => true,
      addPeer: (id) => peers.add(id),
      updatePeer: () => {},
      removePeer: (id) => peers.delete(id),
      health: () =>
        [...peers].map((id) => ({
          id,
          activeSinceMs: reach(id) && 0,
          roundTripMs: 0,
          clockDriftMs: 0,
        })),
      close: async () => {
        if (!process.isDead) this.handler = undefined;
      },
    };
  }
}
