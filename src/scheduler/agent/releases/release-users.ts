// Tracks the slots that hold releases on one agent. It remembers which release served each worker
// last, because that one has the worker's newest files, and it stops slots while a database moves.
//
//     serving.json    maps each worker to the release in which it ran last
//
// The file is needed because a worker may be stopped, and the agent restarted, before the next deploy.

import { join, relative } from "node:path";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import { withResolvers } from "../../../base/async/with-resolvers.ts";
import { parseJsonObject } from "../../../base/encoding/try-parse-json.ts";
import { readTextFile, writeTextFile } from "../../../io/disk/text-file.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import { settlesWithin } from "../../../io/time/delay.ts";
import { instanceId, isCommandSlot, isOneOffName } from "../../shared/model/names.ts";
import type { OrderRecord } from "../../shared/model/records.ts";
import type { StoreDependencies } from "../../shared/store/store.ts";

export interface ReleaseUser {
  readonly order: Pick<OrderRecord, "worker" | "slot" | "generation" | "spec">;
  /** Resolves once the slot has no process. The slot starts none until `resumed` resolves. */
  pause(resumed: Promise<void>): Promise<void>;
}

interface ReleaseUsersDependencies extends Pick<StoreDependencies, "clock" | "log"> {
  readonly disk: TreeDisk;
}

const maxPauseMs = 120_000;

export class ReleaseUsers {
  readonly #disk: TreeDisk;
  readonly #dataFolder: string;
  readonly #dependencies: ReleaseUsersDependencies;
  readonly #users = new Set<ReleaseUser>();
  /** The releases of the users that have started a process, longest running first. */
  readonly #started = new Map<ReleaseUser, string>();
  /** The slots that have stopped their processes, and have not begun to start another. */
  readonly #idle = new Set<string>();
  /** The end of each pause that is in progress, by the owner of the data. */
  readonly #pauses = new Map<string, Promise<void>>();
  readonly #fileAccess = new SerialQueue();
  #serving: Record<string, unknown> | undefined;

  constructor(dataFolder: string, dependencies: ReleaseUsersDependencies) {
    this.#disk = dependencies.disk;
    this.#dataFolder = dataFolder;
    this.#dependencies = dependencies;
  }

  get orders(): ReleaseUser["order"][] {
    return [...this.#users].map(({ order }) => order);
  }

  add(user: ReleaseUser): void {
    this.#users.add(user);
    const resumed = this.#pauses.get(ownerOf(user));
    if (resumed) void user.pause(resumed);
  }

  noteStarted(user: ReleaseUser, path: string): void {
    this.#started.set(user, path);
    this.#updateServing(user.order.worker);
  }

  remove(user: ReleaseUser): void {
    this.#users.delete(user);
    if (![...this.#users].some((it) => idOf(it) === idOf(user))) this.#idle.delete(idOf(user));
    if (this.#started.delete(user)) this.#updateServing(user.order.worker);
  }

  noteIdle(user: ReleaseUser, isIdle: boolean): void {
    if (isIdle && this.#users.has(user)) this.#idle.add(idOf(user));
    else this.#idle.delete(idOf(user));
  }

  /**
   * Whether no process can be using the data of `owner`, given that the slot of `self` has none. A
   * slot that has not reported yet may have a process that an earlier agent started.
   */
  isIdle(owner: string, self: ReleaseUser | undefined): boolean {
    return this.#othersOf(owner, self).every((it) => this.#idle.has(idOf(it)));
  }

  /** Whether the user is an instance of a service that may have a process. */
  hasService(user: ReleaseUser): boolean {
    return isService(user) && this.#started.has(user) && !this.#idle.has(idOf(user));
  }

  /** Returns the `discard` patterns of the generations that the worker runs or is changing to. */
  discardOf(worker: string): string[] {
    return [...this.#users].flatMap(({ order }) =>
      order.worker === worker || order.spec.partOf === worker ? (order.spec.discard ?? []) : [],
    );
  }

  isRunning(worker: string, path: string): boolean {
    return this.#runningReleases(worker).includes(path);
  }

  /** Returns the path of each worker's serving release. During an update, that is the old one. */
  async serving(): Promise<Map<string, string>> {
    const entries = Object.entries(await this.#change((serving) => serving));
    return new Map(entries.map(([worker, path]) => [worker, join(this.#dataFolder, `${path}`)]));
  }

  /** Call it when a release is removed. */
  async forget(path: string): Promise<void> {
    const isOther = ([, it]: [string, unknown]) => it !== relative(this.#dataFolder, path);
    await this.#change((serving) => Object.fromEntries(Object.entries(serving).filter(isOther)));
  }

  /**
   * Runs `work`, which may call `pause` to stop every process that shares the data of `owner`. The
   * processes start again when `work` has settled. A job must not run twice, so it makes `pause` reject.
   * The slot of `self` is about to start its process, and is left alone.
   */
  async withPause(
    owner: string,
    work: (pause: () => Promise<void>) => Promise<void>,
    self?: ReleaseUser,
  ) {
    const resumed = withResolvers<void>();
    const pause = async () => {
      if (this.#pauses.has(owner)) return;
      const others = this.#othersOf(owner, self);
      const active = others.filter((it) => !this.#idle.has(idOf(it)));
      const job = active.find((it) => this.#started.has(it) && !isService(it));
      if (job)
        throw new Error(
          `the job ${idOf(job)} may be using it. Deploy again when the job has ended`,
        );
      this.#pauses.set(owner, resumed.promise);
      for (const it of others) if (!active.includes(it)) void it.pause(resumed.promise);
      const stops = active.map((it) => it.pause(resumed.promise));
      if (await settlesWithin(this.#dependencies.clock, maxPauseMs, Promise.all(stops))) return;
      throw new Error(`its processes did not stop within ${maxPauseMs / 1000} s`);
    };
    await work(pause).finally(() => {
      this.#pauses.delete(owner);
      resumed.resolve();
    });
  }

  #othersOf(owner: string, self: ReleaseUser | undefined): ReleaseUser[] {
    const own = self && idOf(self);
    return [...this.#users].filter((it) => ownerOf(it) === owner && idOf(it) !== own);
  }

  #runningReleases(worker: string): string[] {
    return [...this.#started]
      .filter(([{ order }]) => order.worker === worker && !isCommandSlot(order.slot))
      .map(([, path]) => path);
  }

  #updateServing(worker: string): void {
    const [path] = this.#runningReleases(worker);
    if (path === undefined || isOneOffName(worker)) return;
    void this.#change((serving) => ({ ...serving, [worker]: relative(this.#dataFolder, path) }));
  }

  /** Never rejects, because a full disk must not keep a worker from starting. */
  async #change(edit: (serving: Record<string, unknown>) => Record<string, unknown>) {
    const file = join(this.#dataFolder, "serving.json");
    await this.#fileAccess
      .run(async () => {
        const before = this.#serving ?? parseJsonObject(await readTextFile(this.#disk, file)) ?? {};
        this.#serving = edit(before);
        const text = JSON.stringify(this.#serving);
        if (text !== JSON.stringify(before))
          await writeTextFile(this.#disk, file, text, { durable: true });
      })
      .catch((error) => this.#dependencies.log.warn(`cannot update ${file}`, { error }));
    return this.#serving ?? {};
  }
}

export function isService({ order: { spec } }: ReleaseUser): boolean {
  return spec.kind === "service" && !spec.schedule;
}

function idOf({ order }: ReleaseUser): string {
  return instanceId(order.worker, order.slot);
}

function ownerOf({ order }: ReleaseUser): string {
  return order.spec.dataOf ?? order.worker;
}
