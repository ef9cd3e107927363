// The workload of the scheduler simulation: the initial workers, and the random changes that users
// make to them.

import type { Random } from "../../src/base/random.ts";
import { rebalance } from "../../src/scheduler/commands/cluster/rebalance.ts";
import { restartInstance } from "../../src/scheduler/commands/workers/restart-instance.ts";
import { runSchedule } from "../../src/scheduler/commands/workers/run-schedule.ts";
import type { Author } from "../../src/scheduler/shared/changes/worker-changes.ts";
import { ControlError } from "../../src/scheduler/shared/model/control-error.ts";
import { keys } from "../../src/scheduler/shared/model/keys.ts";
import type { WorkerRecord } from "../../src/scheduler/shared/model/records.ts";
import {
  type WorkerSpecInput,
  workerSpecSchema,
} from "../../src/scheduler/shared/model/worker-spec.ts";
import type { Store } from "../../src/scheduler/shared/store/store.ts";
import type { MemoryStore } from "../../src/scheduler/shared/store/testing/memory-store.ts";

const run = { command: ["run"] };
const update = { healthyMs: 1_000, maxParallel: 2 };

/** Returns the initial workers, which cover the scheduler's main features. */
function initialWorkers(random: Random): WorkerSpecInput[] {
  const count = () => random.between(1, 3);
  return [
    { name: "web", run, count: count(), update, expose: { port: 80 } },
    { name: "one", run, update, placement: { strategy: "pack" }, priority: 5 },
    { name: "apart", run, count: 2, update, placement: { apartFrom: ["apart"] } },
    { name: "heavy", run, count: 2, update, resources: { cpu: random.between(1, 3) } },
    {
      name: "smooth",
      run,
      count: count(),
      update: { ...update, order: "start-first" },
      expose: { port: 81 },
      publish: { to: ["grpc"], name: "published" },
    },
    { name: "late", run, dependsOn: ["web"], update },
    { name: "stubborn", run, whenCutOff: "run-on", update, expose: { port: 82 } },
    { name: "job", run, kind: "job", count: count() },
    {
      name: "clockwork",
      run,
      kind: "job",
      schedule: {
        cron: "*/5 * * * * *",
        overlap: random.pick(["skip", "allow", "replace"] as const),
      },
    },
  ];
}

export class Workload {
  readonly #store: MemoryStore;
  readonly #random: Random;
  #site: string | undefined;

  constructor(store: MemoryStore, random: Random) {
    this.#store = store;
    this.#random = random;
    for (const input of initialWorkers(random))
      this.#write(input.name, workerSpecSchema.parse(input));
  }

  /** Adds a site with default settings, which the users leave alone. */
  addSite(name: string): void {
    const count = this.#random.between(1, 2);
    const site = { name, run, count, expose: { port: 83 }, update: { order: "start-first" } };
    this.#site = name;
    this.#write(name, workerSpecSchema.parse(site));
  }

  /** Makes one random change to a worker and returns its description for the event log. */
  change(): string {
    const random = this.#random;
    const records = this.records;
    // app-workload.ts changes the app.
    const record = random.pick(records.filter(({ spec }) => !spec.processes && !spec.partOf));
    const { spec } = record;
    const { name } = spec;
    switch (random.pick(["new", "new", "scale", "scale", "stop", "start", "replace"] as const)) {
      case "new":
        this.#write(name, spec, record);
        return `${name} gets a new generation`;
      case "scale": {
        const count = random.between(0, 4);
        this.#put({ ...record, spec: { ...spec, count } });
        return `${name} is scaled to ${count}`;
      }
      case "stop":
        this.#put({ ...record, stopped: true });
        return `${name} is stopped`;
      case "start":
        for (const one of records) if (one.stopped) this.#put({ ...one, stopped: false });
        return "all stopped workers are started";
      case "replace": {
        // Like the CLI, continue from the deleted worker's generation number.
        this.#store.commit([], [{ delete: keys.worker(name) }]);
        this.#write(name, spec, record);
        return `${name} is deleted and recreated`;
      }
    }
  }

  /** Restarts one instance, rebalances or runs the schedule. Returns a description. */
  async operate(random: Random): Promise<string> {
    const direct: Pick<Store, "read" | "commit"> = {
      read: async (prefixes) => this.#store.read(prefixes),
      commit: async (conditions, changes) => this.#store.commit(conditions, changes),
    };
    const now = () => this.#store.clock.wallNow();
    const author: Author = {
      store: direct as Store,
      by: "sim",
      now,
      events: { write: async () => {} },
    };
    const [{ name }, slot] = [random.pick(this.records).spec, String(random.between(0, 2))];
    const [text, operation] = random.pick<[string, () => Promise<unknown>]>([
      [`${name}/${slot} is restarted`, () => restartInstance(author, name, slot)],
      ["the services are rebalanced", () => rebalance(author, {})],
      ["clockwork is run now", () => runSchedule(author, "clockwork")],
    ]);
    try {
      await operation();
      return text;
    } catch (error) {
      if (error instanceof ControlError) return error.message;
      throw error;
    }
  }

  /**
   * Starts every worker, and limits its instance count to the number of machines so that all
   * instances fit.
   */
  startAll(machines: number): void {
    for (const record of this.records) {
      const count = Math.min(record.spec.count, machines);
      this.#put({ ...record, spec: { ...record.spec, count }, stopped: false });
    }
  }

  get records(): WorkerRecord[] {
    const { entries } = this.#store.read(["scheduler/workers/"]);
    return entries
      .map(({ value }) => JSON.parse(Buffer.from(value).toString()))
      .filter(({ spec }) => spec.name !== this.#site);
  }

  #write(name: string, spec: WorkerRecord["spec"], before?: WorkerRecord): void {
    const generation = (before?.generation ?? 0) + 1;
    const by = { changedAt: 0, changedBy: "sim" };
    const record = { spec, generation, stopped: false, ...by };
    const revision = { spec, generation, at: 0, by: "sim", reason: "sim" };
    this.#store.commit(
      [],
      [
        { put: keys.worker(name), value: JSON.stringify(record) },
        { put: keys.revision(name, generation), value: JSON.stringify(revision) },
      ],
    );
  }

  #put(record: WorkerRecord): void {
    const put = keys.worker(record.spec.name);
    this.#store.commit([], [{ put, value: JSON.stringify(record) }]);
  }
}
