// A test environment for agents, with an in-memory store, a manual clock and fake processes. A test
// can kill the agent at any moment and start another on the same data directory.

import { createLogger } from "../../../base/log/logger.ts";
import { MemoryDisk } from "../../../io/testing/memory-disk.ts";
import { SteppedClock } from "../../../io/testing/stepped-clock.ts";
import type { Timer } from "../../../io/time/clock.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import type { OrderRecord } from "../../shared/model/records.ts";
import { type WorkerSpecInput, workerSpecSchema } from "../../shared/model/worker-spec.ts";
import type { MemoryClient } from "../../shared/store/testing/memory-client.ts";
import { MemoryStore } from "../../shared/store/testing/memory-store.ts";
import { Agent, type AgentDependencies, type AgentOptions } from "../agent.ts";
import { AgentDirectory } from "../directory/agent-directory.ts";
import type { Route } from "../forwarder/address-table.ts";
import type { Guard, WorkDeadline } from "../lease/lease-watchdog.ts";
import type { LocalMemberFinder } from "../lease/local-member.ts";
import { fakeTraffic } from "../traffic/testing/fake-traffic.ts";
import { FakeProcesses } from "./fake-processes.ts";

export interface RunningAgent {
  readonly agent: Agent;
  readonly client: MemoryClient;
  readonly clock: SteppedClock;
  readonly lines: string[];
  /** Each list of changes that the stable addresses have received. */
  readonly routes: (readonly Route[])[];
  /** Simulates `kill -9`: the agent stops all activity immediately. */
  kill(): void;
}

export class AgentWorld {
  readonly clock = new SteppedClock();
  readonly store = new MemoryStore(this.clock);
  readonly processes = new FakeProcesses(this.clock);
  readonly disk = new MemoryDisk(1);
  readonly guard: Guard;
  /** Change this to simulate a reboot. */
  bootId = "boot";
  /** The permissions of each socket that was opened, in order. */
  readonly channels: string[] = [];
  localMember: LocalMemberFinder | undefined;
  releases: AgentDependencies["releases"];
  #deadline: WorkDeadline | undefined;
  #guardTimer: Timer | undefined;

  constructor() {
    this.guard = {
      watch: async (deadline) => {
        const { killAtMs } = deadline;
        this.#deadline = deadline;
        this.#guardTimer?.cancel();
        const kill = () => this.processes.endWhere((run) => run.whenCutOff === "stop");
        this.#guardTimer = this.clock.setTimer(Math.max(0, killAtMs - this.clock.now()), kill);
      },
      coversOutage: async () =>
        !!this.#deadline?.member && this.clock.now() < this.#deadline.stopAtMs,
      release: async () => this.#guardTimer?.cancel(),
    };
  }

  async start(options: Partial<AgentOptions> = {}, path = "/data"): Promise<RunningAgent> {
    // Each agent has its own clock, so that killing the agent stops its timers.
    const clock = this.clock.child();
    const { user } = options;
    const client = this.store.client({ clock, timeoutMs: 2_000, ...(user && { user }) });
    const lines: string[] = [];
    const routes: (readonly Route[])[] = [];
    const log = createLogger({
      level: "info",
      format: "json",
      write: (line) => lines.push(JSON.parse(line).msg),
      now: () => clock.wallNow(),
    });
    const randomId = () => `identity of ${path}`;
    const folder = await AgentDirectory.open(
      { path, bootId: this.bootId },
      { disk: this.disk, randomId },
    );
    const agent = new Agent(
      {
        name: "one",
        version: "1",
        labels: {},
        endpoints: "127.0.0.1:2379",
        reserveCpu: 0,
        reserveMemoryBytes: 0,
        leaseTtlMs: 20_000,
        ...options,
      },
      {
        store: client,
        clock,
        disk: this.disk,
        folder,
        log,
        guard: this.guard,
        ...(this.localMember && { localMember: this.localMember }),
        ...(this.releases && { releases: this.releases }),
        traffic: fakeTraffic(options.name ?? "one", { store: client, clock, log }, (changes) =>
          routes.push(changes),
        ),
        machine: { read: () => idleMachine },
        createInstance: this.processes.createInstance,
        orphans: this.processes.orphans,
        openChannel: async ({ name, user }) => {
          this.channels.push(user ?? "agent");
          return { path: `/channels/${name}`, send() {}, configure() {}, async close() {} };
        },
      },
    );
    agent.ended.catch(() => undefined);
    const kill = () => {
      client.cut();
      clock.stop();
      this.processes.forgetAgent();
    };
    return { agent, client, clock, lines, routes, kill };
  }

  /** Advances the clock until the agent has registered. */
  async registered({ agent }: RunningAgent): Promise<void> {
    let isRegistered = false;
    void agent.registered.then(() => {
      isRegistered = true;
    });
    await this.clock.until(() => isRegistered);
  }

  /**
   * Writes a claim and an order in one transaction, as the planner does. Returns their create
   * revision.
   */
  order(spec: WorkerSpecInput, slot = "0", agent = "one", more: Partial<OrderRecord> = {}): number {
    const order = {
      worker: spec.name,
      slot,
      spec: workerSpecSchema.parse(spec),
      generation: 1,
      ...more,
    };
    const claim = keys.claim(spec.name, slot);
    const { committed, revision } = this.store.commit(
      [{ missing: claim }],
      [
        { put: claim, value: JSON.stringify({ agent }) },
        { put: keys.order(agent, spec.name, slot), value: JSON.stringify(order) },
      ],
    );
    if (!committed) throw new Error(`${claim} already exists`);
    return revision;
  }

  /** Updates an existing order. */
  change(worker: string, slot: string, change: Partial<OrderRecord>, agent = "one"): void {
    const put = keys.order(agent, worker, slot);
    const order = this.json(put);
    this.store.commit([], [{ put, value: JSON.stringify({ ...order, ...change }) }]);
  }

  json(key: string): Record<string, unknown> | undefined {
    const entry = this.store.read([key]).entries.find((found) => found.key === key);
    return entry && JSON.parse(Buffer.from(entry.value).toString());
  }

  /** Lists the keys under a prefix, except for events and access records. */
  keysUnder(prefix: string): string[] {
    const found = this.store.read([prefix]).entries.map(({ key }) => key);
    const others = [prefixes.events, prefixes.accesses];
    return found.filter((key) => !others.some((other) => key.startsWith(other)));
  }
}

const idleMachine = {
  host: "here",
  platform: "test",
  cpus: 4,
  memoryBytes: 8e9,
  cpuUsed: 0,
  memoryUsedBytes: 1e9,
  diskBytes: 1e11,
  diskUsedBytes: 1e10,
  load: [0, 0, 0] as const,
};
