// Decides when a release gets its kept data, and which processes must stop for that.
//
// A replacement of a link is visible only in its own release. It can stay there while all processes
// run in that release, and moves into kept/ at the first moment at which none runs. A process that
// starts in another release cannot wait for that moment, so the others stop for the move.
//
// A program that has replaced a link may do so again, and an update that overlapped with it would
// miss those saves. Such a release therefore runs no process while its successor is in use. The same
// holds for a release that was running when a file was first kept, as its habits are unknown.

import type { SerialQueue } from "../../../base/async/serial-queue.ts";
import { errorText } from "../../../base/error-text.ts";
import { settlesWithin } from "../../../io/time/delay.ts";
import type { InstalledRelease } from "../../shared/kept-data/written-files.ts";
import type { KeepTypes } from "../../shared/model/kept-data.ts";
import { releaseSlot } from "../../shared/model/names.ts";
import type { StoreDependencies } from "../../shared/store/store.ts";
import { UnavailableDataError } from "../kept-data/data-contracts.ts";
import type { KeptDirectories } from "../kept-data/kept-directories.ts";
import type { ReleaseFiles } from "./release-files.ts";
import { isService, type ReleaseUser, type ReleaseUsers } from "./release-users.ts";

/** One open handle of a release. */
export interface DataUse {
  readonly path: string;
  /** The worker that the release belongs to. */
  readonly worker: string;
  /** The worker that the data belongs to. */
  readonly owner: string;
  readonly keep: readonly string[];
  readonly types?: KeepTypes | undefined;
  readonly runsAs: string | undefined;
  readonly user: ReleaseUser | undefined;
}

export interface ReleaseDataDependencies extends Pick<StoreDependencies, "clock" | "log"> {
  readonly kept: KeptDirectories;
  readonly users: ReleaseUsers;
  readonly files: Pick<ReleaseFiles, "inStaging">;
  /** Orders the changes to kept data and the removals of their sources. */
  readonly changes: SerialQueue;
  describe(path: string): Promise<InstalledRelease | undefined>;
  releasesOf(worker: string): Promise<InstalledRelease[]>;
}

/** A failed takeover has stopped the worker in vain, so a start does not repeat it for this long. */
const takeOverRetryMs = 60_000;
/** A stop waits this long for the disk and for the store. The work continues afterwards. */
const maxMoveWaitMs = 30_000;
const maxReportWaitMs = 1_000;

export class ReleaseData {
  readonly #dependencies: ReleaseDataDependencies;
  readonly #uses = new Set<DataUse>();
  /** The only release in which a worker may start, while it changes from one that replaces links. */
  readonly #successors = new Map<string, string>();
  /** The last failed takeover of each owner that is in use. */
  readonly #failures = new Map<string, { readonly error: unknown; readonly atMs: number }>();

  constructor(dependencies: ReleaseDataDependencies) {
    this.#dependencies = dependencies;
  }

  add(use: DataUse): void {
    this.#uses.add(use);
  }

  remove(use: DataUse): void {
    this.#uses.delete(use);
    const successor = this.#successors.get(use.worker);
    if (![...this.#uses].some(({ path }) => path === successor))
      this.#successors.delete(use.worker);
    if (this.#sharing(use.owner).length === 0) this.#failures.delete(use.owner);
  }

  /** Returns the paths that the open handles keep, or undefined if the worker itself has none. */
  readonly keepOf = (worker: string): string[] | undefined => {
    const uses = this.#sharing(worker);
    return uses.some((it) => it.worker === worker) ? uses.flatMap(({ keep }) => keep) : undefined;
  };

  /**
   * Links a release that has been installed. It leaves unavailable data to `prepareStart`, because the
   * agent must still adopt a running process, and a failed installation is not repeated.
   */
  async install(use: DataUse): Promise<void> {
    try {
      const { isEmpty } = await this.#dependencies.kept.check(use.owner, use.path, use.keep);
      if (isEmpty) return;
      await this.#link(use, true);
      void this.#dependencies.kept.contracts.report(use.owner, this.keepOf(use.owner));
    } catch (error) {
      if (!(error instanceof UnavailableDataError)) throw error;
    }
  }

  /** Rejects with the reason if the slot, which has no process now, must not start one. */
  async prepareStart(use: DataUse): Promise<void> {
    const { kept, users, log } = this.#dependencies;
    const { owner, path, user } = use;
    if (user) users.noteIdle(user, false);
    try {
      const { isLinked, replaced } = await kept.check(owner, path, use.keep);
      this.#requireTurn(use);
      if (isLinked && replaced.length === 0) return;
      if (replaced.includes(path) && users.isIdle(owner, user)) {
        // The program can use the replacement where it is, so a failure does not keep it down.
        await this.#takeOverIfIdle(use).catch((error) => log.warn(`${owner}: ${errorText(error)}`));
      }
      await this.#link(use, false);
      this.#requireTurn(use);
    } finally {
      void kept.contracts.report(owner, this.keepOf(owner));
    }
  }

  /** Call it when the slot has stopped its processes on request. Never rejects. */
  async noteStopped(use: DataUse): Promise<void> {
    const { kept, users, clock, log } = this.#dependencies;
    const { owner, path, user } = use;
    if (user) users.noteIdle(user, true);
    if (!users.isIdle(owner, user)) return;
    const keep = this.keepOf(owner);
    const settle = async () => {
      if ((await kept.check(owner, path, [])).replaced.length > 0) await this.#takeOverIfIdle(use);
    };
    const settled = settle().catch((error) => {
      if (!(error instanceof UnavailableDataError)) log.warn(`${owner}: ${errorText(error)}`);
    });
    if (await settlesWithin(clock, maxMoveWaitMs, settled))
      await settlesWithin(clock, maxReportWaitMs, kept.contracts.report(owner, keep, true));
  }

  /**
   * Takes over the replacements that a job or an earlier generation has left in its release, so that
   * the running processes do not continue with the previous data. Never rejects.
   */
  async collect(): Promise<void> {
    const { kept, users, changes, log } = this.#dependencies;
    const isLeft = (path: string) => ![...this.#uses].some((it) => it.path === path);
    const owners = await kept.listOwners().catch(() => []);
    for (const owner of owners) {
      const [use] = this.#sharing(owner);
      const found = use && (await kept.check(owner, use.path, []).catch(() => undefined));
      if (!found?.replaced.some(isLeft)) continue;
      await changes
        .run(() => users.withPause(owner, (pause) => this.#takeOver(owner, pause, false)))
        .catch((error) => log.warn(`${owner}: ${errorText(error)}`));
    }
  }

  /** Moves any replacement out of an unused release. The caller must be running in `changes`. */
  async vacate(worker: string, path: string): Promise<void> {
    const { kept, users } = this.#dependencies;
    for (const owner of await kept.findOwnersIn(worker, path)) {
      await users.withPause(owner, (pause) => this.#takeOver(owner, pause, false));
    }
  }

  #link(use: DataUse, isInstalling: boolean): Promise<void> {
    const { kept, users, files, changes, describe, releasesOf } = this.#dependencies;
    const { worker, owner, path, keep, user } = use;
    const work = async (pause: () => Promise<void>) => {
      const own = await describe(path);
      if (!own?.isInUse) return;
      const { replaced } = await kept.check(owner, path, keep);
      if (replaced.some((it) => it !== path)) await this.#takeOver(owner, pause, isInstalling);
      const sharers = this.#sharing(owner).map(({ runsAs }) => runsAs);
      const options = { sources: () => releasesOf(owner), users: sharers, pause, types: use.types };
      await files.inStaging((trash) => kept.link(owner, keep, own, { ...options, trash }));
      // A worker that only shares the data, such as root's backup job, must not lock out its owner.
      const main = [...this.#uses].find((it) => it.worker === owner && worker !== owner);
      await kept.giveTo(owner, main?.path ?? path);
      if (!isInstalling || !user || !(isService(user) || user.order.slot === releaseSlot)) return;
      if (this.#successors.get(worker) === path) return;
      const { replacing } = await kept.check(owner, path, keep);
      const rivals = this.#sharing(owner).filter((it) => it.worker === worker && it.path !== path);
      if (!rivals.some((it) => replacing.includes(it.path)) && !this.#successors.has(worker))
        return;
      if (rivals.some((it) => it.user && users.hasService(it.user))) await pause();
      if (this.#uses.has(use)) this.#successors.set(worker, path);
    };
    return changes.run(() => users.withPause(owner, work, isInstalling ? undefined : user));
  }

  #takeOverIfIdle({ owner, user }: DataUse): Promise<void> {
    const { users, changes } = this.#dependencies;
    return changes.run(async () => {
      // A slot that becomes active meanwhile waits in `prepareStart` until the takeover has ended.
      const pause = async () => {
        if (!users.isIdle(owner, user)) throw new Error("another process has started");
      };
      if (users.isIdle(owner, user)) await this.#takeOver(owner, pause, true);
    });
  }

  async #takeOver(owner: string, pause: () => Promise<void>, mayRepeat: boolean): Promise<void> {
    const { kept, files, clock } = this.#dependencies;
    const last = this.#failures.get(owner);
    if (last && !mayRepeat && clock.now() - last.atMs < takeOverRetryMs) throw last.error;
    this.#failures.delete(owner);
    let hasPaused = false;
    const notePause = async () => {
      await pause().catch((cause) => {
        const what = `cannot move the file that replaced a link to the kept data of ${owner}`;
        throw new Error(`${what}: ${errorText(cause)}`, { cause });
      });
      hasPaused = true;
    };
    await files
      .inStaging((trash) => kept.takeOver(owner, { trash, pause: notePause }))
      .catch((error) => {
        if (hasPaused && this.#sharing(owner).length > 0)
          this.#failures.set(owner, { error, atMs: clock.now() });
        throw error;
      });
  }

  #requireTurn({ worker, path }: DataUse): void {
    if ((this.#successors.get(worker) ?? path) === path) return;
    throw new Error(
      `${worker} may replace a link to its kept data, so this release stays stopped while the next one runs`,
    );
  }

  #sharing(owner: string): DataUse[] {
    return [...this.#uses].filter((it) => it.owner === owner);
  }
}
