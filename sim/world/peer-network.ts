// Simulates peer communication. A Transport carries Raft messages and snapshots, and a PeerClient
// makes calls to peer URLs. Both use the same simulated network and are subject to its faults.

import { Random } from "../../src/base/random.ts";
import { Status, StatusError } from "../../src/base/status.ts";
import type { MemoryDisk } from "../../src/io/testing/memory-disk.ts";
import type { MemberReplica } from "../../src/store/member/replica/member-replica.ts";
import { messageSize } from "../../src/store/peer/message-codec.ts";
import type { PeerClient } from "../../src/store/peer/peer-client.ts";
import type {
  DatabaseOffer,
  DatabaseRequest,
  PeerHealth,
  SnapshotFile,
  Transport,
  TransportHandler,
} from "../../src/store/peer/types.ts";
import { type Message, MessageType } from "../../src/store/raft/message.ts";
import { EtcdErrors, toStatusError } from "../../src/wire/errors.ts";
import type { EventQueue } from "./event-queue.ts";
import { Network } from "./network.ts";
import { PeerConnection } from "./peer-connection.ts";
import type { ProcessLife } from "./process-life.ts";
import type { Payload } from "./slow-links.ts";

/** The parts of a machine that the network needs. */
export interface NetworkedMachine {
  readonly name: string;
  readonly disk: MemoryDisk;
  readonly life: ProcessLife;
  /** The replica of the running process, or undefined until it has opened. */
  readonly replica: MemberReplica | undefined;
}

type Packet = (to: NetworkedMachine) => void;

/** Observes every Raft message that is sent. */
export type MessageTap = (message: Message, fate: string) => void;

const snapshotTimeoutMs = 3000;
/** Clients write during a slow transfer, so the leader must read the follower's backlog from its WAL afterwards. */
const snapshotTransferMs = [0, 400, 1000];
const dialMs = 500;
const exitCheckMs = 20;

export class PeerNetwork {
  readonly network: Network<string, Packet>;
  readonly queue: EventQueue;
  readonly random: Random;
  /**
   * Probability of wrongly reporting a live peer as gone, per peer and per check. In a three-member
   * cluster, this happens about once every three seconds.
   */
  falseAlarmChance = 0.001;
  onMessage: MessageTap = () => {};
  /** Can alter or drop an outgoing message, to plant a bug. */
  filter: (message: Message) => Message | undefined = (message) => message;
  /** Returns false for a member that gets plain proposals and sends no health reports, as etcd and earlier releases do. */
  takesForwards: (id: bigint) => boolean = () => true;
  /** False for a member that acts as 0.5.0, which takes forwards but no numbered writes of clients. */
  screensWrites: (id: bigint) => boolean = () => true;
  readonly #machines = new Map<string, NetworkedMachine>();
  readonly #transports = new Map<string, SimulatedTransport>();

  constructor(queue: EventQueue, random: Random) {
    this.queue = queue;
    this.random = random;
    this.network = new Network(queue, random.fork());
  }

  attach(machine: NetworkedMachine): void {
    this.#machines.set(machine.name, machine);
    this.network.attach(machine.name, (packet) => packet(machine));
  }

  transport(machine: NetworkedMachine, memberId: bigint): Transport {
    const transport = new SimulatedTransport(this, machine, memberId);
    this.#transports.set(machine.name, transport);
    return transport;
  }

  transportOf(name: string): SimulatedTransport | undefined {
    return this.#transports.get(name);
  }

  /** Creates the PeerClient that a machine's process uses to call other members. */
  client(machine: NetworkedMachine): PeerClient {
    this.network.links?.closePools(machine.name);
    const call = <Answer>(
      url: string,
      timeoutMs: number,
      handle: (replica: MemberReplica) => Answer | Promise<Answer>,
    ): Promise<Answer> => this.#call(machine, machine.life, url, timeoutMs, handle);
    return {
      members: (url, timeoutMs) =>
        call(url, timeoutMs, (replica) => ({
          clusterId: replica.clusterId,
          members: replica.members(),
        })),
      versions: (url, timeoutMs) =>
        call(url, timeoutMs, (replica) => ({
          server: replica.status().version,
          cluster: replica.clusterVersion || "not_decided",
        })),
      downgradeEnabled: (url, timeoutMs) =>
        call(url, timeoutMs, (replica) =>
          replica.readIndexAsync().then(() => replica.downgrade.enabled),
        ),
      promote: (url, id, timeoutMs) =>
        call(url, timeoutMs, (replica) => replica.reconfigurer.promoteLocally(id)),
      renewLease: (url, id, timeoutMs) =>
        call(url, timeoutMs, (replica) => replica.leaseCalls.renew(id)),
      sendLeaseMessage: (url, message, timeoutMs) =>
        call(url, timeoutMs, (replica) => replica.leaseCalls.answer(message)),
      leaseTimeToLive: async (url, id, withKeys, timeoutMs) => {
        const times = await call(url, timeoutMs, (replica) =>
          replica.leaseCalls.times(id, withKeys),
        );
        if (times === undefined) throw toStatusError(EtcdErrors.leaseNotFound);
        return times;
      },
      fetchDatabase: (url, request, signal) => this.#fetchDatabase(machine, url, request, signal),
      hashKv: (url, _clusterId, revision, timeoutMs) =>
        call(url, timeoutMs, ({ store }) => {
          const hash = store.hashKv(revision);
          if ("error" in hash) throw unavailable(`the revision is ${hash.error}`);
          return { ...hash, hashRevision: hash.revision, currentRevision: store.currentRevision };
        }),
    };
  }

  /**
   * Sends a packet, which is a callback that runs in the receiver's process. As with TCP, a packet
   * that was sent to a live process never reaches its successor.
   */
  send(from: string, to: string, packet: Packet, isRepeatable = true, payload?: Payload) {
    const life = this.#machines.get(to)?.life;
    const connected = life?.isOver ? undefined : life;
    const deliver: Packet = (machine) => (connected ?? machine.life).deliver(() => packet(machine));
    return this.network.send(from, to, deliver, isRepeatable, payload);
  }

  /**
   * Returns the process of machine `name` if it has exited and `from` would see its connections
   * refused. Returns undefined otherwise.
   */
  exitedProcess(from: string, name: string): ProcessLife | undefined {
    const life = this.#machines.get(name)?.life;
    return life?.isOver === true && !this.network.isCut(from, name) ? life : undefined;
  }

  machineOf(urls: readonly string[]): NetworkedMachine | undefined {
    for (const url of urls) {
      const found = this.#machines.get(new URL(url).hostname);
      if (found) return found;
    }
    return undefined;
  }

  #fetchDatabase(
    machine: NetworkedMachine,
    url: string,
    request: DatabaseRequest,
    signal: AbortSignal,
  ): Promise<DatabaseOffer> {
    const donor = this.machineOf([url]);
    if (donor === undefined) return Promise.reject(unavailable(`${url} is unknown`));
    const connection = new PeerConnection(this, machine, donor, signal);
    return connection.download((closed) =>
      this.transportOf(donor.name)?.offerDatabase(request, closed),
    );
  }

  #call<Answer>(
    machine: NetworkedMachine,
    life: ProcessLife,
    url: string,
    timeoutMs: number,
    handle: (replica: MemberReplica) => Answer | Promise<Answer>,
  ): Promise<Answer> {
    const target = this.machineOf([url]);
    return new Promise((resolve, reject) => {
      const end = (action: () => void) => life.deliver(action);
      const fail = (error: unknown) => end(() => reject(error));
      this.queue.schedule(timeoutMs, () => fail(unavailable(`${url} did not answer`)));
      if (target === undefined) return;
      const isRefused = target.life.isOver || target.replica === undefined;
      if (isRefused && !this.network.isCut(machine.name, target.name)) {
        this.queue.schedule(1, () => fail(unavailable(`${url} refuses connections`)));
        return;
      }
      const { links } = this.network;
      const deadlineMs = this.queue.nowMs + timeoutMs;
      const request: Packet = ({ replica }) => {
        if (replica === undefined) return;
        const answer = (action: () => void) =>
          this.network.send(target.name, machine.name, () => {
            // A request that times out closes its connection.
            if (this.queue.nowMs < deadlineMs && !life.isOver)
              links?.release(machine.name, target.name);
            end(action);
          });
        Promise.resolve()
          .then(() => handle(replica))
          .then(
            (value) => answer(() => resolve(value)),
            (error: unknown) => answer(() => reject(error)),
          );
      };
      const send = () => this.send(machine.name, target.name, request);
      if (links) this.queue.schedule(links.acquire(machine.name, target.name), send);
      else send();
    });
  }
}

export class SimulatedTransport implements Transport {
  readonly memberId: bigint;
  readonly #world: PeerNetwork;
  readonly #machine: NetworkedMachine;
  readonly #life: ProcessLife;
  readonly #peers = new Map<bigint, string>();
  readonly #activeSinceMs = new Map<bigint, number>();
  /** The last process exit that was reported for each peer. */
  readonly #reportedExits = new Map<bigint, ProcessLife>();
  /** A separate generator, so that false alarms do not shift the other random draws. */
  readonly #falseAlarmRandom: Random;
  #handler: TransportHandler | undefined;

  constructor(world: PeerNetwork, machine: NetworkedMachine, memberId: bigint) {
    this.#world = world;
    this.#machine = machine;
    this.#life = machine.life;
    this.memberId = memberId;
    this.#falseAlarmRandom = new Random(memberId);
  }

  get isOpen(): boolean {
    return this.#handler !== undefined && !this.#life.isOver;
  }

  start(handler: TransportHandler): void {
    this.#handler = handler;
    this.#dial();
    this.#detectExits();
  }

  /**
   * Periodically reports peers whose process has exited and therefore refuses connections.
   * Occasionally reports a live peer as well.
   */
  #detectExits(): void {
    this.#world.queue.schedule(exitCheckMs, () => {
      if (this.#life.isOver || this.#handler === undefined) return;
      this.#detectExits();
      for (const [id, name] of this.#peers) {
        const ended = this.#world.exitedProcess(this.#machine.name, name);
        const isNew = ended !== undefined && this.#reportedExits.get(id) !== ended;
        if (ended !== undefined) this.#reportedExits.set(id, ended);
        if (!isNew && !this.#falseAlarmRandom.chance(this.#world.falseAlarmChance)) continue;
        this.#life.deliver(() => this.#handler?.onGone(id));
      }
    });
  }

  /**
   * Periodically dials every peer, as the real transport does. A peer that knows of this member's
   * removal reports it in response.
   */
  #dial(): void {
    this.#world.queue.schedule(dialMs, () => {
      if (this.#life.isOver || this.#handler === undefined) return;
      this.#dial();
      if (this.#life.isPaused) return;
      for (const peer of this.#peers.values()) {
        this.#world.send(this.#machine.name, peer, (to) => {
          this.#world.transportOf(to.name)?.onDialed(this.memberId, this.#machine.name);
        });
      }
    });
  }

  onDialed(by: bigint, from: string): void {
    if (this.#life.isOver || this.#handler?.isRemoved(by) !== true) return;
    this.#world.send(this.#machine.name, from, (to) => {
      this.#world.transportOf(to.name)?.onRemoved(by);
    });
  }

  send(messages: readonly Message[]): void {
    if (this.#life.isOver) return;
    for (const sent of messages) {
      const message = this.#world.filter(sent);
      const peer = message && this.#peers.get(message.to);
      if (message === undefined || peer === undefined) continue;
      const receive = (to: NetworkedMachine) => {
        this.#world.transportOf(to.name)?.receive([message], this.#machine.name);
      };
      // Never duplicate a plain proposal. It would be applied twice, and a real connection does
      // not duplicate data.
      const isRepeatable = message.type !== MessageType.prop;
      const payload = this.#world.network.links && payloadOf(message);
      const fate = this.#world.send(this.#machine.name, peer, receive, isRepeatable, payload);
      this.#world.onMessage(message, fate);
      if (fate !== "sent" && this.#world.random.chance(0.5)) this.#unreachable(message.to);
    }
  }

  /** Handles messages from another machine. Runs in this member's process. */
  receive(messages: readonly Message[], from: string): void {
    const handler = this.#handler;
    if (handler === undefined || this.#life.isOver) return;
    const wanted = messages.filter(({ to }) => to === this.memberId);
    const [first] = wanted;
    if (first === undefined) return;
    if (handler.isRemoved(first.from)) {
      this.#world.send(this.#machine.name, from, (to) => {
        this.#world.transportOf(to.name)?.onRemoved(first.from);
      });
      return;
    }
    // A real stream carries its sender's URLs, so a member can reply to a peer that it does not
    // know yet.
    if (!this.#peers.has(first.from)) this.#peers.set(first.from, from);
    const nowMs = this.#world.queue.nowMs;
    if (!this.#activeSinceMs.has(first.from)) this.#activeSinceMs.set(first.from, nowMs);
    // A real stream reports an exit after its last message.
    this.#reportedExits.delete(first.from);
    handler.onMessages(wanted);
  }

  /** Handles a peer's report that this member has been removed from the cluster. */
  onRemoved(memberId: bigint): void {
    if (memberId === this.memberId && !this.#life.isOver) this.#handler?.onRemovedFromCluster();
  }

  /**
   * Every simulated peer answers polls. `takesArchives` answers at random, to exercise both
   * snapshot formats as a cluster with etcd members would.
   */
  answersPolls(): boolean {
    return true;
  }

  /** A peer's streams close when it exits, which is before the exit is reported. */
  takesForwards(id: bigint): boolean | undefined {
    const hasExited = this.#world.exitedProcess(this.#machine.name, this.#peers.get(id) ?? "");
    return hasExited ? undefined : this.#world.takesForwards(id);
  }

  screensWrites(id: bigint): boolean {
    return this.#world.screensWrites(id);
  }

  reportsHealth(id: bigint): boolean {
    return this.#world.takesForwards(id) && this.#world.takesForwards(this.memberId);
  }

  takesArchives(): boolean {
    return this.#world.random.chance(0.6);
  }

  /** Some peers decline at once, as etcd does. An invitation can outlast the leader's patience. */
  invite(message: Message): Promise<boolean> {
    const peer = this.#peers.get(message.to);
    if (peer === undefined || this.#world.random.chance(0.3)) return Promise.resolve(false);
    return new Promise<boolean | "declined">((resolve) => {
      this.#onTransferLost(peer, () => this.#life.deliver(() => resolve(false)));
      const fate = this.#world.send(this.#machine.name, peer, async (to) => {
        const outcome = await this.#world.transportOf(to.name)?.receiveInvitation(message);
        const answer = () => this.#life.deliver(() => resolve(outcome ?? false));
        this.#world.send(to.name, this.#machine.name, answer);
      });
      this.#world.onMessage(message, fate);
    }).then((outcome) => {
      if (outcome !== "declined") this.#handler?.onSnapshotSent(message.to, outcome);
      return outcome !== "declined";
    });
  }

  async receiveInvitation(message: Message): Promise<boolean | "declined" | undefined> {
    if (message.to !== this.memberId) return false;
    return this.#handler
      ?.onInvitation?.(message, () => {})
      .then(
        (hasPulled) => hasPulled || "declined",
        () => false,
      );
  }

  sendSnapshot(message: Message, file: SnapshotFile): void {
    const peer = this.#peers.get(message.to);
    const { queue, random, network } = this.#world;
    let isDone = false;
    const done = (ok: boolean) => {
      if (isDone) return;
      isDone = true;
      this.#life.deliver(() => this.#handler?.onSnapshotSent(message.to, ok));
    };
    this.#onTransferLost(peer, () => done(false));
    if (peer === undefined || (!network.links && random.chance(0.05))) return;
    const bytes = Buffer.from(this.#machine.disk.bytesOf(file.path));
    const transfer = () => this.#transfer(message, peer, bytes, done);
    queue.schedule(random.pick(snapshotTransferMs), () => this.#life.deliver(transfer));
  }

  /** On slow links, a transfer may take any time, and fails only if its receiver stops. */
  #onTransferLost(peer: string | undefined, fail: () => void): void {
    const { queue, network } = this.#world;
    const receiver = this.#world.transportOf(peer ?? "");
    const check = (): void => {
      if (network.links && receiver?.isOpen) queue.schedule(snapshotTimeoutMs, check);
      else fail();
    };
    queue.schedule(snapshotTimeoutMs, check);
  }

  #transfer(message: Message, peer: string, bytes: Buffer, done: (ok: boolean) => void): void {
    const receive: Packet = (to) => {
      this.#world
        .transportOf(to.name)
        ?.receiveSnapshot(message, bytes)
        .then((ok) => {
          this.#world.send(to.name, this.#machine.name, () => done(ok));
        });
    };
    const payload = { connection: "transfer", bytes: bytes.length } as const;
    const fate = this.#world.send(this.#machine.name, peer, receive, true, payload);
    this.#world.onMessage(message, fate);
  }

  async receiveSnapshot(message: Message, bytes: Buffer): Promise<boolean> {
    const handler = this.#handler;
    if (handler === undefined || message.to !== this.memberId) return false;
    const path = handler.snapshotPath(message.snapshot?.metadata.index ?? 0, message.term);
    if (path === undefined) return false;
    this.#machine.disk.replace(path, bytes);
    return handler.onSnapshot(message, path, bytes.length).then(
      () => true,
      () => false,
    );
  }

  offerDatabase(request: DatabaseRequest, signal: AbortSignal): Promise<DatabaseOffer> | undefined {
    return this.#life.isOver ? undefined : this.#handler?.offerDatabase?.(request, signal);
  }

  addPeer(id: bigint, urls: readonly string[]): void {
    const machine = this.#world.machineOf(urls);
    if (machine) this.#peers.set(id, machine.name);
  }

  updatePeer(id: bigint, urls: readonly string[]): void {
    if (this.#peers.has(id)) this.addPeer(id, urls);
  }

  removePeer(id: bigint): void {
    this.#peers.delete(id);
    this.#activeSinceMs.delete(id);
  }

  health(): readonly PeerHealth[] {
    return [...this.#peers.keys()].map((id) => ({
      id,
      activeSinceMs: this.#activeSinceMs.get(id),
      roundTripMs: undefined,
      clockDriftMs: undefined,
    }));
  }

  async close(): Promise<void> {
    this.#handler = undefined;
  }

  #unreachable(id: bigint): void {
    this.#activeSinceMs.delete(id);
    this.#world.queue.schedule(0, () => this.#life.deliver(() => this.#handler?.onUnreachable(id)));
  }
}

function payloadOf(message: Message): Payload {
  const connection = message.type === MessageType.app ? "appends" : "messages";
  return { connection, bytes: messageSize(message) };
}

function unavailable(text: string): StatusError {
  return new StatusError(Status.UNAVAILABLE, text);
}
