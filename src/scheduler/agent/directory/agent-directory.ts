// An agent's data directory. It holds the agent's identity, its lease and one directory for each
// instance.
//
//     agent.json               the identity, generated once
//     lease.json               the registration's lease, which an agent restarted within the TTL resumes
//     deadline.json            the time by which the processes must be dead (see deadline.ts)
//     caddy-admin-socket       the path of that socket (see front-door/close-ports.ts)
//     instances/WORKER/SLOT/   run.json and the log of an instance; 100 finished ones are kept for their logs
//     reserve                  space for these files on a full disk (see io/disk/disk-reserve.ts)
//     tails-lease              the lease of the log tails in the store (see log-tails.ts)
//     usage/                   CPU and memory usage of the last day (see usage-history.ts)
//     requests/WORKER/         the request log of a site (see request-log/request-files.ts)
//     releases/, staging/      the unpacked code of workers (see releases/release-files.ts)
//     channels/                the Unix sockets on which workers talk to the agent

import { basename, dirname, join } from "node:path";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import { parseJsonObject } from "../../../base/encoding/try-parse-json.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { makeDurableFolder } from "../../../io/disk/durable-folder.ts";
import {
  ignoresCase,
  renameEntries,
  withCaseTag,
  withoutCaseTag,
} from "../../../io/disk/letter-case.ts";
import { readTextFile, writeTextFile } from "../../../io/disk/text-file.ts";
import type { OrderRecord } from "../../shared/model/records.ts";
import { RunFiles } from "../instance/run-files.ts";
import { type RunRecord, runFileName } from "../instance/run-record.ts";
import { scrubRunRecord } from "./compat/scrub-run-record.ts";
import { instanceFolders, instancesFolderName } from "./orphan-reaper.ts";

export interface SavedLease {
  /** Name under which the agent was registered. */
  readonly agent: string;
  readonly id: bigint;
  /** The user that the store rejected, if any. The agent's workers may then outlive the lease. */
  readonly refusedAs?: string | undefined;
}

/**
 * A lease read from disk. If it was saved before this boot, the directory may be a copy of a live
 * agent's directory.
 */
export interface FoundLease extends SavedLease {
  readonly isOfThisBoot: boolean;
  /** Whether it was saved in a directory with another path. Earlier releases did not record one. */
  readonly isOfOtherPath: boolean;
}

export interface AgentDirectoryOptions {
  readonly path: string;
  /** Number of directories of finished instances that are kept for their logs. Default 100. */
  readonly maxRetired?: number;
  /** Identifier of the machine's current boot. */
  readonly bootId?: string;
}

export interface AgentDirectoryDependencies {
  readonly disk: Disk;
  /** Returns a random, globally unique string. */
  readonly randomId: () => string;
}

export interface RemovedSlot {
  readonly worker: string;
  readonly slot: string;
}

const defaultMaxRetired = 100;

export class AgentDirectory {
  readonly path: string;
  /** Public identifier that distinguishes two agents with the same name. */
  readonly identity: string;
  /** Random value from which socket names are derived. It never leaves the machine. */
  readonly secret: string;
  readonly #disk: Disk;
  readonly #maxRetired: number;
  readonly #bootId: string;
  #isCaseBlind = false;
  /** Directories of instances that are no longer in use, oldest first. */
  readonly #retired = new Set<string>();
  /**
   * Serializes creation and removal, so that a directory is never handed out while it or its parent
   * is being removed.
   */
  readonly #queue = new SerialQueue();
  /** The work in progress of `useExclusively`, by directory. */
  readonly #exclusive = new Map<string, Promise<unknown>>();

  private constructor(options: AgentDirectoryOptions, disk: Disk, generated: Identity) {
    this.path = options.path;
    this.identity = generated.identity;
    this.secret = generated.secret;
    this.#disk = disk;
    this.#maxRetired = options.maxRetired ?? defaultMaxRetired;
    this.#bootId = options.bootId ?? "";
  }

  /**
   * Opens the directory and creates any missing parts. The caller must hold the directory's lock.
   */
  static async open(
    options: AgentDirectoryOptions,
    { disk, randomId }: AgentDirectoryDependencies,
  ): Promise<AgentDirectory> {
    await makeDurableFolder(disk, join(options.path, instancesFolderName));
    const folder = new AgentDirectory(
      options,
      disk,
      await loadIdentity(options.path, disk, randomId),
    );
    const instances = join(options.path, instancesFolderName);
    folder.#isCaseBlind = await ignoresCase(disk, options.path);
    await renameEntries(disk, instances, (name) => folder.#nameOf(withoutCaseTag(name)));
    for (const path of await instanceFolders(disk, options.path)) {
      folder.#retired.add(path);
      // If the disk is full, the next start retries.
      await scrubRunRecord(path, disk).catch(() => undefined);
    }
    return folder;
  }

  async readLease(): Promise<FoundLease | undefined> {
    const saved = parseJsonObject(await readTextFile(this.#disk, join(this.path, "lease.json")));
    const { agent, id, bootId, refusedAs, path = this.path } = saved ?? {};
    if (typeof agent !== "string" || typeof id !== "string" || !/^[0-9a-f]{1,16}$/.test(id)) {
      return undefined;
    }
    return {
      agent,
      id: BigInt(`0x${id}`),
      isOfThisBoot: bootId === this.#bootId,
      isOfOtherPath: path !== this.path,
      ...(typeof refusedAs === "string" && { refusedAs }),
    };
  }

  async writeLease(lease: SavedLease | undefined): Promise<void> {
    const file = join(this.path, "lease.json");
    if (lease === undefined) return this.#disk.remove(file);
    const { agent, id, refusedAs } = lease;
    const place = { bootId: this.#bootId, path: this.path };
    const text = JSON.stringify({ agent, id: id.toString(16), ...place, refusedAs });
    await writeTextFile(this.#disk, file, `${text}\n`);
  }

  /** Creates the instance's directory if necessary, marks it as in use and returns its path. */
  acquire(worker: string, slot: string): Promise<string> {
    const folder = this.instanceFolder(worker, slot);
    this.#retired.delete(folder);
    return this.#queue.run(async () => {
      await this.#disk.makeFolder(folder);
      return folder;
    });
  }

  /** Runs `work` in the directory of a slot that no claim protects, after any other such work. */
  async useExclusively<Result>(
    worker: string,
    slot: string,
    work: (folder: string) => Promise<Result>,
  ): Promise<Result> {
    const folder = this.instanceFolder(worker, slot);
    while (this.#exclusive.has(folder)) await this.#exclusive.get(folder)?.catch(() => undefined);
    const done = this.acquire(worker, slot)
      .then(work)
      .finally(() => {
        this.#exclusive.delete(folder);
        this.#retired.add(folder);
      });
    this.#exclusive.set(folder, done);
    return done;
  }

  instanceFolder(worker: string, slot: string): string {
    return join(this.path, instancesFolderName, this.#nameOf(worker), slot);
  }

  /** Returns the record of the process that an earlier agent has started for the order. */
  async findRun(
    { worker, slot }: OrderRecord,
    fencingToken: number,
  ): Promise<RunRecord | undefined> {
    const files = new RunFiles(this.instanceFolder(worker, slot), this.#disk);
    const run = await files.readRun().catch(() => undefined);
    return run?.fencingToken === fencingToken ? run : undefined;
  }

  /** Returns the start time of the order's process, if an earlier agent has started one. */
  async findStart(order: OrderRecord, fencingToken: number): Promise<number | undefined> {
    const { worker, slot, generation, restarts: restartsAsked } = order;
    const files = new RunFiles(this.instanceFolder(worker, slot), this.#disk);
    const run = await this.findRun(order, fencingToken);
    if (run) return run.startedAt;
    return (await files.readOutcome({ generation, fencingToken, restartsAsked }))?.startedAt;
  }

  #nameOf(worker: string): string {
    return this.#isCaseBlind ? withCaseTag(worker) : worker;
  }

  /** Marks the instance's directory as unused, and prunes the unused directories. */
  retire(worker: string, slot: string): Promise<RemovedSlot[]> {
    const folder = this.instanceFolder(worker, slot);
    this.#retired.delete(folder);
    this.#retired.add(folder);
    return this.prune();
  }

  /** Removes the unused directories beyond the limit, and returns their slots. */
  prune(): Promise<RemovedSlot[]> {
    return this.#queue.run(async () => {
      const removed: RemovedSlot[] = [];
      for (const folder of this.#retired.size > this.#maxRetired ? this.#evictionOrder() : []) {
        if (this.#retired.size <= this.#maxRetired) break;
        if (await this.#removeRetired(folder)) removed.push(slotOf(folder));
      }
      return removed;
    });
  }

  /** Removes all unused directories of the matching workers, and returns their slots. */
  erase(matches: (worker: string) => boolean): Promise<RemovedSlot[]> {
    return this.#queue.run(async () => {
      const removed: RemovedSlot[] = [];
      for (const folder of [...this.#retired]) {
        const slot = slotOf(folder);
        if (matches(slot.worker) && (await this.#removeRetired(folder))) removed.push(slot);
      }
      return removed;
    });
  }

  /**
   * Orders the unused directories for removal, starting with those whose worker has the most newer
   * ones. A job that runs every minute therefore does not evict the log of a stopped service.
   */
  #evictionOrder(): string[] {
    const counts = new Map<string, number>();
    const ranked = [...this.#retired].reverse().map((folder) => {
      const later = counts.get(dirname(folder)) ?? 0;
      counts.set(dirname(folder), later + 1);
      return { folder, later };
    });
    return ranked
      .reverse()
      .sort((a, b) => b.later - a.later)
      .map(({ folder }) => folder);
  }

  async #removeRetired(folder: string): Promise<boolean> {
    // A remaining run.json may name a process that could not be killed.
    if (await this.#disk.exists(join(folder, runFileName))) return false;
    // The directory has come back into use in the meantime.
    if (!this.#retired.delete(folder)) return false;
    await this.#disk.remove(folder);
    const parent = dirname(folder);
    if ((await this.#disk.list(parent)).length === 0) await this.#disk.remove(parent);
    return true;
  }
}

function slotOf(folder: string): RemovedSlot {
  return { worker: withoutCaseTag(basename(dirname(folder))), slot: basename(folder) };
}

interface Identity {
  readonly identity: string;
  readonly secret: string;
}

/** Reads the directory's identity and secret, and generates them on first use. */
async function loadIdentity(path: string, disk: Disk, randomId: () => string): Promise<Identity> {
  const file = join(path, "agent.json");
  const { identity, secret } = parseJsonObject(await readTextFile(disk, file)) ?? {};
  if (typeof identity === "string" && typeof secret === "string") return { identity, secret };
  const generated = { identity: randomId(), secret: randomId() };
  await writeTextFile(disk, file, `${JSON.stringify(generated)}\n`, { durable: true });
  return generated;
}
