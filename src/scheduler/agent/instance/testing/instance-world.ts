// A test environment for instances, with a manual clock, an in-memory disk and scripted processes.

import type { Network } from "../../../../io/net/network.ts";
import type { ControlGroups } from "../../../../io/process/control-groups.ts";
import { ManualClock } from "../../../../io/testing/manual-clock.ts";
import { MemoryDisk } from "../../../../io/testing/memory-disk.ts";
import { MemoryProcesses } from "../../../../io/testing/memory-processes.ts";
import { type WorkerSpecInput, workerSpecSchema } from "../../../shared/model/worker-spec.ts";
import type { AgentMessage, ReloadRequest } from "../../../shared/protocols/worker-messages.ts";
import { createInstances, type InstancesDependencies } from "../create-instances.ts";
import type { Instance, InstanceFacts, InstanceOptions, InstanceOutcome } from "../types.ts";
import { killable } from "./killable.ts";

const stepMs = 10;

/** Control groups are unavailable, as on most machines where the agent is not root. */
const noControlGroups: ControlGroups = {
  create: async () => undefined,
  open: () => {
    throw new Error("control groups are not available");
  },
};

export interface TestInstance {
  readonly instance: Instance;
  /** Every state that the instance has reported, in order. */
  readonly history: InstanceFacts[];
  /** Detaches, like an agent that exits and leaves its workers running. */
  readonly leave: () => void;
  readonly sent: (AgentMessage | ReloadRequest)[];
  readonly outcome: () => InstanceOutcome | undefined;
}

export class InstanceWorld {
  readonly clock = new ManualClock();
  readonly disk = new MemoryDisk(1);
  readonly processes = new MemoryProcesses(this);
  /** The value that `InstanceHost.mayBegin` returns. */
  isSafe = true;
  /** The value that `InstanceHost.isProven` returns. */
  isProven = false;
  controlGroups = noControlGroups;
  readonly warnings: string[] = [];
  /** The network that probes use. By default it refuses all connections. */
  network: Network = {
    listen: () => Promise.reject(new Error("listening is not supported in this test")),
    connect: () => Promise.reject(new Error("connection refused")),
  };

  /**
   * Returns an instance factory for an agent that can be killed. After `die`, its instances receive
   * no more events.
   */
  killableAgent(): { readonly create: InstanceWorld["create"]; readonly die: () => void } {
    const { clock, disk, processes, network } = this;
    const { wrapped, die } = killable({ clock, disk, processes, network });
    return { create: (spec, more) => this.create(spec, more, wrapped), die };
  }

  async create(
    spec: Partial<WorkerSpecInput> = {},
    more: Partial<InstanceOptions> = {},
    machine: Pick<InstancesDependencies, "clock" | "disk" | "processes" | "network"> = this,
  ): Promise<TestInstance> {
    await this.disk.makeFolder("/i");
    const create = createInstances(
      { environment: { PATH: "/bin", PORTAL_PASSWORD: "no" }, threadRunner: ["threads"] },
      { ...machine, controlGroups: this.controlGroups, random: () => 0 },
    );
    const history: InstanceFacts[] = [];
    const sent: (AgentMessage | ReloadRequest)[] = [];
    const options: InstanceOptions = {
      worker: "demo",
      slot: "0",
      generation: 1,
      fencingToken: 7,
      restartsAsked: 0,
      spec: workerSpecSchema.parse({ name: "demo", run: { command: ["demo"] }, ...spec }),
      environment: { COLOR: "red" },
      folder: "/i",
      ...more,
    };
    const left = new AbortController();
    const instance = create(options, {
      detached: left.signal,
      changed: () => history.push(instance.facts),
      warn: (message) => this.warnings.push(message),
      isProven: () => this.isProven,
      mayBegin: () => this.isSafe,
      send: (message) => sent.push(message),
    });
    let outcome: InstanceOutcome | undefined;
    void instance.ended.then((value) => {
      outcome = value;
    });
    return { instance, history, sent, outcome: () => outcome, leave: () => left.abort() };
  }

  async advance(byMs: number, tickMs = stepMs): Promise<void> {
    await settle();
    for (let left = byMs; left > 0; left -= tickMs) {
      this.clock.advance(Math.min(left, tickMs));
      await settle();
    }
  }

  /** Advances the clock until `work` settles, and returns its result. */
  async during<Result>(work: Promise<Result>, limitMs = 60_000): Promise<Result> {
    let isOver = false;
    const over = (): void => {
      isOver = true;
    };
    work.then(over, over);
    for (let ms = 0; !isOver; ms += stepMs) {
      if (ms > limitMs) throw new Error(`timed out after ${limitMs} ms`);
      await this.advance(stepMs);
    }
    return work;
  }
}

/** Lets pending promises and immediates run. */
async function settle(): Promise<void> {
  for (let turn = 0; turn < 3; turn++) await new Promise((resolve) => setImmediate(resolve));
}
