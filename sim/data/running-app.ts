// Runs the app's processes on the machines, and checks what they and a backup see against the model.

import { join } from "node:path/posix";
import type { Random } from "../../src/base/random.ts";
import type { Inode } from "../../src/io/testing/memory-file-system.ts";
import type { InstanceOptions } from "../../src/scheduler/agent/instance/types.ts";
import type { FakeProcess } from "../../src/scheduler/agent/testing/fake-processes.ts";
import {
  describeMissingPaths,
  inspectKeptData,
} from "../../src/scheduler/shared/kept-data/kept-inventory.ts";
import { hasPlacement } from "../../src/scheduler/shared/kept-data/place-restored-data.ts";
import type { DataRecord } from "../../src/scheduler/shared/model/kept-data.ts";
import { releaseSlot } from "../../src/scheduler/shared/model/names.ts";
import type { EventLog } from "../event-log.ts";
import type { EventQueue } from "../world/event-queue.ts";
import {
  allDataPaths,
  appName,
  type DataPath,
  dataFolder,
  dataPaths,
  readContents,
  textOf,
} from "./app-files.ts";
import { AppProcess, type AppVerb, verbsOf } from "./app-process.ts";
import type { DataMachine } from "./data-machine.ts";
import { DataModel } from "./data-model.ts";
import { ownerOf } from "./release-system.ts";
import type { Scenario } from "./steps.ts";

interface RunningAppWorld {
  readonly queue: EventQueue;
  readonly random: Random;
  readonly eventLog: EventLog;
  report(property: string, text: string): void;
}

interface Run {
  readonly machine: DataMachine;
  readonly options: InstanceOptions;
  readonly program: AppProcess;
  /** The promised paths that this process has removed, and not created again. */
  readonly deleted: Set<DataPath>;
  /** Undefined during the turn in which the process starts. */
  process?: FakeProcess | undefined;
}

/** How long a release command runs, and how long a crashing process survives. */
const shortRunMs = 100;
/** The app is busy at these times after a start, when two releases may be running. */
const busyDelaysMs = [30, 200, 450];

export class RunningApp {
  readonly model = new DataModel();
  readonly counts = { starts: 0, writes: 0, inventories: 0 };
  /** The activity of the processes besides the steps of the scenario. */
  background: Scenario["background"];
  readonly #world: RunningAppWorld;
  /** The directories of the releases in which the agent can have seen a replaced link. */
  readonly #replacers = new Set<Inode>();
  #runs: Run[] = [];

  constructor(world: RunningAppWorld) {
    this.#world = world;
  }

  /** Whether a process of the main service is alive that will not crash. */
  get isServing(): boolean {
    return this.#living().some(
      ({ options }) => options.worker === appName && !exitCodeOf(options).length,
    );
  }

  get isStopped(): boolean {
    return this.#living().length === 0;
  }

  /** Checks what a new process sees. It then writes to each promised path, as a migration would. */
  begin(machine: DataMachine, options: InstanceOptions): void {
    const { queue, eventLog } = this.#world;
    const { worker, slot, spec, folder, generation } = options;
    const release = (spec.directory ?? "").replace(/\/$/, "");
    const program = new AppProcess(release, ownerOf(spec.user), machine.files);
    const run: Run = { machine, options, program, deleted: new Set() };
    eventLog.note("app", () => `${worker}/${slot} starts in ${release}, generation ${generation}`);
    this.counts.starts++;
    this.model.promise(spec.keep ?? []);
    this.model.noteStart(release);
    const others = this.#living();
    for (const path of allDataPaths) {
      if (others.length === 0)
        this.model.endFork(path, readContents(machine.files, path, join(release, path)));
      // The new process may or may not see a file whose link the old one has deleted.
      else if (others.some((it) => it.deleted.has(path) && it.program.release !== release))
        this.model.fork(path);
      this.#check(run, path, "an app starts on its data");
    }
    const { processes } = machine.agent;
    queueMicrotask(() => {
      run.process = processes.at(folder);
      this.#runs.push(run);
    });
    const isAlive = () => this.#living().includes(run);
    queue.schedule(1, () => isAlive() && this.#actEverywhere(run, "append"));
    for (const delayMs of busyDelaysMs) queue.schedule(delayMs, () => this.#actInBackground());
    for (const code of exitCodeOf(options))
      queue.schedule(shortRunMs, () => isAlive() && processes.exit(worker, slot, code));
  }

  /** Lets one process act. It skips a path that is not promised if another release may use it. */
  act(verb: AppVerb, path: DataPath): void {
    const living = this.#living();
    if (living.length === 0) return;
    const run = this.#world.random.pick(living);
    const { release } = run.program;
    if (living.every(({ program }) => program.release === release)) this.model.claim(release, path);
    this.#act(run, verb, path);
  }

  /** Lets each process act on each promised path. */
  actEverywhere(verb: AppVerb): void {
    for (const run of this.#living()) this.#actEverywhere(run, verb);
  }

  /** Returns a file or directory for which a process lacks the permissions, if there is one. */
  findDenied(): string | undefined {
    const paths = allDataPaths.filter((it) => this.model.isPromised(it));
    return this.#living().flatMap(({ program }) =>
      paths.flatMap((it) => program.findDenied(it) ?? []),
    )[0];
  }

  /** Checks what a backup would save now. With `mayFail`, the backup may report an error instead. */
  async checkInventory(
    { files, name, instantDisk: disk }: DataMachine,
    record: DataRecord,
    mayFail: boolean,
  ) {
    const fail = (text: string) => this.#world.report("a backup reads the app's data", text);
    const inventory = await inspectKeptData(disk, dataFolder, appName, record);
    const problem = (await hasPlacement(disk, dataFolder, appName))
      ? "a restore has not ended"
      : describeMissingPaths(appName, name, inventory);
    if (problem) return mayFail ? undefined : fail(problem);
    this.counts.inventories++;
    for (const path of allDataPaths.filter((it) => this.model.isPromised(it))) {
      const kept = inventory.paths.find((it) => it.path === path);
      const own = kept && (kept.isFile ? join(kept.directory, path) : kept.directory);
      const location = kept?.replacement?.path ?? own;
      const loss = this.model.findLoss(path, readContents(files, path, location ?? "/nowhere"));
      if (loss) fail(`${loss}, in ${location ?? "an inventory without that path"}`);
    }
  }

  /** Checks that the files which are no longer the app's data have been rescued. */
  checkRescued(machines: readonly DataMachine[]): void {
    const texts = machines.flatMap(({ files }) =>
      files
        .walk("/")
        .flatMap(([path, inode]) => (path.includes("/staging/") ? [] : textOf(files, path, inode))),
    );
    const loss = this.model.findUnrescued(texts);
    if (loss) this.#world.report("replaced data is rescued", loss);
  }

  #living(): Run[] {
    this.#runs = this.#runs.filter(
      ({ machine, options, process }) =>
        process && machine.agent.processes.at(options.folder) === process,
    );
    return this.#runs;
  }

  #actInBackground(): void {
    const { random } = this.#world;
    if (this.background !== "anything")
      return this.background && this.actEverywhere(this.background);
    const path = random.pick(allDataPaths);
    if (this.model.isPromised(path)) this.act(random.pick(verbsOf[dataPaths[path]]), path);
  }

  #actEverywhere(run: Run, verb: AppVerb): void {
    for (const path of allDataPaths) if (this.model.isPromised(path)) this.#act(run, verb, path);
  }

  #act(run: Run, verb: AppVerb, path: DataPath): void {
    const { random, eventLog } = this.#world;
    const { program, machine, options } = run;
    const before = this.#check(run, path, "a running app sees its data");
    if (!before || program.findDenied(path)) return;
    // Replacing a database that another process has open corrupts it with or without Portal.
    if (dataPaths[path] === "database" && verb === "save" && this.#living().length > 1) return;
    const file =
      dataPaths[path] === "directory" ? join(path, random.pick(["a", "b", "sub/c"])) : path;
    const text = `<${++this.counts.writes}>`;
    const wasLink = machine.files.find(join(program.release, path), false)?.kind === "link";
    let outcome = "";
    try {
      program.act({ verb, path, file, text });
    } catch (error) {
      outcome = `, which fails with ${(error as NodeJS.ErrnoException).code}`;
    }
    eventLog.note(
      "app",
      () => `generation ${options.generation}: ${verb} ${file} ${text}${outcome}`,
    );
    const after = readContents(machine.files, path, join(program.release, path));
    if (this.model.isPromised(path)) this.#noteEntry(run, path, wasLink);
    // An open database that has been moved accepts commits that no new connection finds.
    const isAdded = !outcome && !["delete", "link", "checkpoint"].includes(verb);
    if (isAdded && !after.get(file)?.endsWith(text))
      this.#world.report("a running app sees its data", `${file} lacks the write ${text}`);
    this.model.noteChange(path, before, after, verb !== "buffer" && !outcome);
  }

  /** Forks the path if the action has removed its link at a moment that the agent cannot foresee. */
  #noteEntry(run: Run, path: DataPath, wasLink: boolean): void {
    const [{ files }, { release }] = [run.machine, run.program];
    const [entry, home] = [files.find(join(release, path), false), files.get(release)];
    const rivals = this.#living().filter(({ program }) => program.release !== release);
    const isOutgoing = rivals.some(({ options }) => options.generation > run.options.generation);
    const isForeseeable = isOutgoing && this.#replacers.has(home);
    if (wasLink && entry?.kind !== "link" && rivals.length > 0 && !isForeseeable)
      this.model.fork(path);
    if (entry) run.deleted.delete(path);
    else run.deleted.add(path);
    if (!entry) this.#replacers.delete(home);
    else if (entry.kind !== "link" && rivals.length === 0) this.#replacers.add(home);
  }

  /** Returns what the process sees, or undefined if the model does not cover the path. */
  #check({ machine, program, options }: Run, path: DataPath, property: string) {
    if (!this.model.covers(program.release, path)) return undefined;
    const seen = readContents(machine.files, path, join(program.release, path));
    const loss = this.model.findLoss(path, seen);
    if (loss) this.#world.report(property, `${loss}, for generation ${options.generation}`);
    return seen;
  }
}

/** Returns the code with which the process soon exits, if it does. */
function exitCodeOf({ slot, environment }: InstanceOptions): number[] {
  return slot === releaseSlot ? [0] : environment.CRASHES ? [1] : [];
}
