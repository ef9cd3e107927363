// Injects the faults that a client has to survive, with calm periods between them. It also decides
// which clients are disturbed, because some guarantees hold only for the others.

import type { Random } from "../../src/base/random.ts";
import type { EventLog } from "../event-log.ts";
import type { Machine } from "../machine.ts";
import type { ScriptedCluster } from "../scripted-cluster.ts";
import type { ClientNetwork, Link } from "./client-network.ts";

export interface ClientNemesisDependencies {
  readonly cluster: ScriptedCluster;
  readonly network: ClientNetwork;
  readonly eventLog: EventLog;
  readonly random: Random;
}

/** Starts a fault that lasts until `endMs`. If it returns a function, that one ends the fault. */
type Fault = (link: Link, endMs: number) => unknown;

/** A leader gives up a transfer after one election timeout. */
const maxTransferMs = 1100;

export class ClientNemesis {
  faults = 0;
  readonly #dependencies: ClientNemesisDependencies;
  /** The connections that the nemesis is resetting at the client's end. */
  readonly #reset = new WeakSet<Link>();
  #partitions = 0;
  #transfers = 0;
  /** The fault that is due, and waits for the next calls. */
  #due: [string, Fault] | undefined;

  readonly #kinds: Record<string, Fault> = {
    "pauses the member": ({ machine }) => pause(machine),
    "pauses the leader": ({ machine }) => pause(this.#dependencies.cluster.leader ?? machine),
    "crashes the member": ({ machine }) => this.#crash(machine),
    "crashes the leader": ({ machine }) =>
      this.#crash(this.#dependencies.cluster.leader ?? machine),
    "isolates the member": ({ machine }) => this.#isolate(machine),
    "moves the leadership": () => this.#moveLeader(),
    "delays the requests": ({ clientEnd }, endMs) => stall(clientEnd, endMs),
    "delays the replies": ({ memberEnd }, endMs) => stall(memberEnd, endMs),
    "delays the requests past a reset": (link, endMs) => {
      stall(link.clientEnd, endMs);
      this.#resetSoon(link);
    },
    "loses the replies": (link, endMs) => {
      stall(link.memberEnd, endMs);
      this.#resetSoon(link);
    },
    "refuses new connections": (_, endMs) => {
      this.#dependencies.network.refusesUntilMs = endMs;
    },
  };

  constructor(dependencies: ClientNemesisDependencies) {
    this.#dependencies = dependencies;
  }

  /** Schedules the faults of the next `durationMs`. Each of them ends within five seconds. */
  start(durationMs: number): void {
    const { cluster, random } = this.#dependencies;
    const kinds = random.shuffle(Object.entries(this.#kinds)).slice(0, random.between(1, 6));
    for (let atMs = random.below(1500); atMs < durationMs; atMs += random.below(4000))
      cluster.queue.schedule(atMs, () => {
        this.#due = random.pick(kinds);
      });
  }

  /** Aims a due fault at the calls that a client is starting, since an idle client would miss it. */
  noteCalls(client: string): void {
    const { cluster, random } = this.#dependencies;
    const due = this.#due;
    this.#due = undefined;
    if (due)
      cluster.queue.schedule(random.float() * random.pick([0, 3, 10, 40]), () =>
        this.#inject(client, ...due),
      );
  }

  /** False while the members have no leader that all of them follow and a quorum supports. */
  get isClusterCalm(): boolean {
    const { machines, leader } = this.#dependencies.cluster;
    const serving = machines.filter(({ replica, isPaused }) => replica?.isReady && !isPaused);
    return (
      this.#partitions + this.#transfers === 0 &&
      2 * serving.length > machines.length &&
      serving.some((machine) => machine === leader) &&
      serving.every(
        ({ replica }) =>
          replica?.raftTerm === leader?.replica?.raftTerm &&
          replica?.leaderlessSinceMs === undefined,
      )
    );
  }

  /** Returns the clients whose member or connection is failing, and drops closed connections. */
  sweepLinks(): string[] {
    const { network, cluster } = this.#dependencies;
    const clients: string[] = [];
    for (const link of network.links) {
      const { clientEnd, memberEnd } = link;
      const { isOver, isPaused } = memberEnd.life;
      const isStalled =
        Math.max(clientEnd.stalledUntilMs, memberEnd.stalledUntilMs) > cluster.queue.nowMs;
      if (isOver || isPaused || isStalled || this.#reset.has(link)) clients.push(link.client);
      if (clientEnd.isClosed) network.links.delete(link);
    }
    return clients;
  }

  #inject(client: string, name: string, fault: Fault): void {
    const { cluster, network, random, eventLog } = this.#dependencies;
    if (network.links.size === 0) return;
    const links = [...network.links];
    const link = links.findLast((one) => one.client === client) ?? random.pick(links);
    // A client leaves a silent member after about two seconds.
    const lengthMs = random.between(50, 2500) + random.pick([0, 2500]);
    const where = `${link.client} is on ${link.machine.name}, ${cluster.leader?.name} leads`;
    eventLog.note("nemesis", () => `${name} for ${lengthMs} ms (${where})`);
    this.faults++;
    const end = fault(link, cluster.queue.nowMs + lengthMs);
    if (typeof end === "function") cluster.queue.schedule(lengthMs, () => end());
  }

  #crash(machine: Machine): () => void {
    const { network, random } = this.#dependencies;
    const resetConnections = () => {
      for (const { memberEnd } of network.links) if (memberEnd.life.isOver) memberEnd.destroy();
    };
    const isPowerLost = random.chance(0.3);
    machine.crash(isPowerLost);
    if (!isPowerLost) resetConnections();
    return () => {
      resetConnections();
      machine.start();
    };
  }

  #isolate({ name }: Machine): () => void {
    const { machines, peers } = this.#dependencies.cluster;
    for (const other of machines) {
      peers.network.cut(name, other.name);
      peers.network.cut(other.name, name);
    }
    this.#partitions++;
    return () => --this.#partitions === 0 && peers.network.open();
  }

  #moveLeader(): void {
    const { cluster, random } = this.#dependencies;
    const { memberId } = random.pick(cluster.machines);
    cluster.leader?.replica?.reconfigurer.moveLeader(memberId).catch(() => {});
    this.#transfers++;
    cluster.queue.schedule(maxTransferMs, () => this.#transfers--);
  }

  #resetSoon(link: Link): void {
    const { cluster, random } = this.#dependencies;
    this.#reset.add(link);
    cluster.queue.schedule(random.below(400), () => {
      link.clientEnd.destroy(new Error("read ECONNRESET"));
    });
  }
}

function pause({ life }: Machine): () => void {
  life.pause();
  return () => life.resume();
}

function stall(socket: Link["clientEnd"], endMs: number): void {
  socket.stalledUntilMs = Math.max(socket.stalledUntilMs, endMs);
}
