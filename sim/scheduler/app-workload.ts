// Adds an app to the scheduler simulation, and checks that its processes are released as one. Users
// deploy good and bad releases, roll them back, stop and scale processes, and delete the app.
//
// Simulated agents install no code, so the variable RELEASE stands for it. Each release has its own
// release command, and the variable BROKEN names a process that crashes.

import type { Random } from "../../src/base/random.ts";
import type { InstanceOptions } from "../../src/scheduler/agent/instance/types.ts";
import type { FakeProcess } from "../../src/scheduler/agent/testing/fake-processes.ts";
import { rollBackWorker } from "../../src/scheduler/commands/workers/roll-back.ts";
import { applyWorkers } from "../../src/scheduler/shared/changes/apply-workers.ts";
import {
  type Author,
  deleteWorker,
  scaleWorker,
  stopWorker,
} from "../../src/scheduler/shared/changes/worker-changes.ts";
import { ControlError } from "../../src/scheduler/shared/model/control-error.ts";
import { keys, prefixes } from "../../src/scheduler/shared/model/keys.ts";
import { appOf, releaseSlot } from "../../src/scheduler/shared/model/names.ts";
import {
  deploymentRecordSchema,
  orderRecordSchema,
  workerRecordSchema,
} from "../../src/scheduler/shared/model/records.ts";
import { type WorkerSpec, workerSpecSchema } from "../../src/scheduler/shared/model/worker-spec.ts";
import { recordOf, recordsUnder } from "../../src/scheduler/shared/store/record.ts";
import type { Store } from "../../src/scheduler/shared/store/store.ts";
import type { MemoryStore } from "../../src/scheduler/shared/store/testing/memory-store.ts";
import type { Violation } from "../checkers/history.ts";

export const simulatedApp = "shop";

const run = { command: ["run"] };
const update = { healthyMs: 1_000, maxParallel: 2 };

export class AppWorkload {
  readonly #store: MemoryStore;
  readonly #random: Random;
  readonly #author: Author;
  /** The releases whose command has exited with code 0. */
  readonly #released = new Set<string | undefined>();
  #releases = 0;
  #isHealed = false;

  constructor(store: MemoryStore, random: Random) {
    this.#store = store;
    this.#random = random;
    const direct: Pick<Store, "read" | "readKeys" | "commit"> = {
      read: async (wanted) => store.read(wanted),
      readKeys: async (wanted) => {
        const { revision, entries } = store.read(wanted);
        return { revision, entries: entries.filter(({ key }) => wanted.includes(key)) };
      },
      commit: async (conditions, changes) => store.commit(conditions, changes),
    };
    const now = () => store.clock.wallNow();
    this.#author = { store: direct as Store, by: "sim", now, events: { write: async () => {} } };
  }

  /** Makes one random change and returns its description for the event log. */
  async change(): Promise<string> {
    const [random, author] = [this.#random, this.#author];
    if (this.#releases === 0) return this.#deploy();
    const name = simulatedApp + random.pick(["", ".mailer", ".clockwork"]);
    const [isStopped, count] = [random.chance(0.5), random.between(0, 2)];
    const kind = random.pick([
      "deploy",
      "deploy",
      "deploy",
      "edit",
      "stop",
      "scale",
      "undo",
      "anew",
    ]);
    try {
      switch (kind) {
        case "stop":
          await stopWorker(author, name, isStopped);
          return `${name} is ${isStopped ? "stopped" : "started"}`;
        case "scale":
          await scaleWorker(author, name, count);
          return `${name} is scaled to ${count}`;
        case "undo":
          await rollBackWorker(author, simulatedApp);
          return "the app is rolled back";
        case "anew":
          await deleteWorker(author, simulatedApp);
          return `the app is deleted, and ${await this.#deploy()}`;
        case "edit":
          await this.#apply({ ...this.#main, processes: this.#randomProcesses() });
          return "the app's processes are edited";
        default:
          return await this.#deploy();
      }
    } catch (error) {
      if (error instanceof ControlError) return error.message;
      throw error;
    }
  }

  /** Ends the crashes and the failures of release commands, so that the app can converge. */
  heal(): void {
    this.#isHealed = true;
  }

  /** Returns the code with which one of the app's processes exits now, if it does. */
  exitCodeOf({ worker, slot, environment }: FakeProcess): number | undefined {
    const random = this.#random;
    if (worker.endsWith(".clockwork")) return random.chance(0.4) ? 0 : undefined;
    // Without a release to return to, the app would wait for a user.
    const { goodGeneration, takesBack } = this.#deployment?.value ?? {};
    const mayFail = !this.#isHealed && goodGeneration !== undefined && takesBack === undefined;
    if (slot !== releaseSlot) return mayFail && environment.BROKEN === worker ? 1 : undefined;
    if (mayFail && random.chance(0.15)) return 1;
    this.#released.add(environment.RELEASE);
    return 0;
  }

  checkStart({ worker, slot, environment }: InstanceOptions): Violation | undefined {
    if (appOf(worker) !== simulatedApp || slot === releaseSlot) return undefined;
    if (this.#released.has(environment.RELEASE)) return undefined;
    const text = `${worker}/${slot} started release ${environment.RELEASE} before its command succeeded`;
    return { property: "the release command comes first", text };
  }

  /** Checks what a successful deployment promises. Call it after every change of the store. */
  checkStore(): Violation | undefined {
    const [main, deployment] = [this.#records[0], this.#deployment];
    if (main?.spec.name !== simulatedApp || deployment?.value.generation !== main.generation)
      return undefined;
    if (!["succeeded", "rolled-back"].includes(deployment.value.state)) return undefined;
    const release = main.spec.environment.RELEASE;
    const found = this.#records
      .slice(1)
      .map(({ spec }) => `${spec.name}:${spec.environment.RELEASE}`);
    const wanted = Object.keys(main.spec.processes ?? {})
      .sort()
      .map((name) => `${simulatedApp}.${name}:${release}`);
    const property = "an app has one release";
    if (`${found}` !== `${wanted}`) return { property, text: `found ${found}, expected ${wanted}` };
    for (const entry of this.#store.read([prefixes.orders]).entries) {
      if (!entry.key.includes(`/${simulatedApp}.`)) continue;
      const order = recordOf(orderRecordSchema, entry);
      if (!order || order.stop || order.spec.environment.RELEASE === release) continue;
      // Only a run that was in progress, or a process that is being stopped, may be older.
      if (entry.createRevision < deployment.modRevision) continue;
      return { property, text: `${entry.key} was placed with an old release after the deploy` };
    }
    return undefined;
  }

  async #deploy(): Promise<string> {
    const RELEASE = String(++this.#releases);
    const BROKEN = this.#random.pick(["", "", "", "", "shop", "shop.mailer", "shop.extra"]);
    await this.#apply({
      name: simulatedApp,
      run,
      environment: { RELEASE, BROKEN },
      releaseCommand: `migrate ${RELEASE}`,
      update: { ...update, rollBackWindowMs: 5_000 },
      processes: this.#randomProcesses(),
    });
    return `release ${RELEASE} is deployed${BROKEN && `, in which ${BROKEN} crashes`}`;
  }

  async #apply(input: object): Promise<void> {
    const spec = { ...workerSpecSchema.parse(input), count: undefined };
    await applyWorkers(this.#author, [{ spec }]);
  }

  #randomProcesses() {
    return {
      mailer: { run, update, count: this.#random.pick([undefined, 1, 2]) },
      clockwork: { run, schedule: { cron: "*/5 * * * * *" } },
      ...(this.#random.chance(0.4) && { extra: { run, update } }),
    };
  }

  get #records() {
    const { entries } = this.#store.read([keys.worker(simulatedApp)]);
    return recordsUnder(entries, "", workerRecordSchema);
  }

  get #main(): WorkerSpec | undefined {
    return this.#records[0]?.spec;
  }

  get #deployment() {
    const key = keys.deployment(simulatedApp);
    const entry = this.#store.read([key]).entries.find((one) => one.key === key);
    const value = entry && recordOf(deploymentRecordSchema, entry);
    return value && { value, modRevision: entry.modRevision };
  }
}
