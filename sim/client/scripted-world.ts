// Real clients on a simulated cluster, for tests that place each fault by hand.

import { assert } from "../../src/base/assert.ts";
import { Random } from "../../src/base/random.ts";
import { Client, type ClientOptions } from "../../src/client/index.ts";
import { systemClock } from "../../src/io/time/clock.ts";
import type { Machine, MachineOptions } from "../machine.ts";
import { ScriptedCluster } from "../scripted-cluster.ts";
import { MemberClock } from "../world/member-clock.ts";
import { ProcessLife } from "../world/process-life.ts";
import { ClientNetwork, type Link } from "./client-network.ts";
import { replaceGlobals } from "./process-globals.ts";

export class ScriptedWorld implements AsyncDisposable {
  readonly cluster: ScriptedCluster;
  readonly network: ClientNetwork;
  /** The first leader, followed by the other members. */
  machines: [Machine, Machine, Machine] = [] as never;
  readonly #clients: Client[] = [];
  readonly #restore: () => void;

  private constructor(size: number, options: Partial<MachineOptions>) {
    this.cluster = new ScriptedCluster(size, 1, { flushDelayMs: 60_000, ...options });
    this.cluster.peers.falseAlarmChance = 0;
    this.network = new ClientNetwork(true, this.cluster, new Random(1));
    const time = { offsetMs: 0, wallOffsetMs: 0 };
    const clock = new MemberClock(this.cluster.queue, new ProcessLife(), time);
    this.#restore = replaceGlobals(clock, new Random(2), this.network.connect, { count: 0 });
  }

  static async start(size = 3, options: Partial<MachineOptions> = {}): Promise<ScriptedWorld> {
    const world = new ScriptedWorld(size, options);
    world.machines = (await world.cluster.start()) as never;
    return world;
  }

  /** Resolves to a client that is connected to the first of `machines`. */
  async connect(name: string, machines: Machine[], options: ClientOptions = {}): Promise<Client> {
    const endpoints = machines.map((machine) => `unix:/simulated/${name}/${machine.name}`);
    const client = new Client({ ...options, endpoints }, { clock: systemClock });
    this.#clients.push(client);
    await this.run(client.get("connect"));
    return client;
  }

  linkOf(name: string): Link {
    const isOpen = ({ client, clientEnd }: Link) => client === name && !clientEnd.isClosed;
    return [...this.network.links].findLast(isOpen) as Link;
  }

  /** Runs the simulation until `work` has settled. */
  async run<Result>(work: Promise<Result>): Promise<Result> {
    let isDone = false;
    void Promise.allSettled([work]).then(() => {
      isDone = true;
    });
    assert(await this.cluster.pass(120_000, () => isDone), "a call hangs");
    return work;
  }

  /**
   * Makes `call`, holds back its requests or its replies for `heldMs`, and breaks the connection once
   * `meanwhile` has finished. Resolves to the call's result, or to the reason of its error.
   */
  async interrupt<Result>(
    name: string,
    { holds, heldMs = 60_000 }: { holds: "requests" | "replies"; heldMs?: number },
    call: () => Promise<Result>,
    meanwhile: () => Promise<unknown> = async () => {},
  ): Promise<Result | string> {
    const { clientEnd, memberEnd } = this.linkOf(name);
    (holds === "requests" ? clientEnd : memberEnd).stalledUntilMs =
      this.cluster.queue.nowMs + heldMs;
    const result = call().catch((error: { reason: string }) => error.reason);
    await this.cluster.pass(100);
    await meanwhile();
    clientEnd.destroy(new Error("read ECONNRESET"));
    return this.run(result);
  }

  crash(machine: Machine): void {
    machine.crash(false);
    for (const { memberEnd } of this.network.links) if (memberEnd.life.isOver) memberEnd.destroy();
  }

  async restart(machine: Machine): Promise<void> {
    machine.crash(false);
    machine.start();
    const isReady = () => machine.replica?.isReady === true;
    assert(await this.cluster.pass(20_000, isReady), "the member did not start");
  }

  async moveLeader(to: Machine): Promise<void> {
    const { cluster } = this;
    cluster.leader?.replica?.reconfigurer.moveLeader(to.memberId).catch(() => {});
    assert(await cluster.pass(5000, () => cluster.leader === to), "the leadership did not move");
    await cluster.pass(200);
  }

  /** Cuts a member off from its peers, until the returned function is called. */
  isolate({ name }: Machine): () => void {
    const { network } = this.cluster.peers;
    for (const other of this.machines) {
      network.cut(name, other.name);
      network.cut(other.name, name);
    }
    return () => network.open();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    try {
      await this.run(Promise.all(this.#clients.map((client) => client.close())));
    } finally {
      this.cluster.stop();
      this.#restore();
    }
  }
}
