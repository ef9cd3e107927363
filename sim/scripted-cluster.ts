// A simulated cluster without clients or a nemesis, for tests that inject one fault at a chosen
// moment and measure the reaction on the simulated clock.

import { assert } from "../src/base/assert.ts";
import { Random } from "../src/base/random.ts";
import { testOptions } from "../src/store/member/testing/member-world.ts";
import { EventLog } from "./event-log.ts";
import { Machine, type MachineOptions } from "./machine.ts";
import { EventQueue } from "./world/event-queue.ts";
import { PeerNetwork } from "./world/peer-network.ts";
import { Turns } from "./world/turns.ts";

export class ScriptedCluster {
  readonly queue = new EventQueue();
  readonly peers: PeerNetwork;
  readonly machines: readonly Machine[];
  readonly #turns = new Turns();

  constructor(size: number, seed: number, more: Partial<MachineOptions> = {}) {
    const random = new Random(seed);
    const { queue } = this;
    this.peers = new PeerNetwork(queue, random.fork());
    const named = Array.from({ length: size }, (_, at) => ({
      name: `m${at}`,
      peerUrls: [`http://m${at}:2380`],
    }));
    const world = {
      queue,
      peers: this.peers,
      eventLog: new EventLog(false, () => queue.nowMs),
      isCold: false,
      onBug(_: Machine, error: Error): never {
        throw error;
      },
    };
    const options = { ...testOptions, flushDelayMs: 1000, snapshotCount: 10_000, ...more };
    this.machines = named.map(
      ({ name }) => new Machine(name, options, { ...world, random: random.fork() }, named),
    );
  }

  get leader(): Machine | undefined {
    return this.machines.find(({ replica }) => replica?.isLeader);
  }

  /** Resolves to the leader, followed by the other machines. The caller must call `stop`. */
  async start(): Promise<[Machine, Machine, ...Machine[]]> {
    const { machines } = this;
    this.#turns.install();
    for (const machine of machines) this.peers.attach(machine);
    for (const machine of machines) machine.start();
    const isReady = () => machines.every(({ replica }) => replica?.isReady);
    assert(await this.pass(10_000, isReady), "the cluster did not start");
    const { leader } = this;
    return [leader, ...machines.filter((one) => one !== leader)] as [Machine, Machine];
  }

  /** Runs the simulation for `ms`, or until `isDone` holds. Resolves to whether it does. */
  async pass(ms: number, isDone: () => boolean = () => false): Promise<boolean> {
    const endMs = this.queue.nowMs + ms;
    do await this.#turns.settle();
    while (!isDone() && this.queue.runNext(endMs));
    return isDone();
  }

  stop(): void {
    for (const machine of this.machines) machine.life.end();
    this.#turns.restore();
  }
}
