// An agent's data folder: who it is, which lease it holds, and a folder for each instance.
//
//   agent.json       its identity, drawn once
//   lease.json       the lease under which it is registered: who starts it again within the TTL takes that up
//   deadline.json    by when its processes must be dead (see deadline.ts)
//   instances/WORKER/SLOT/   run.json and log of each instance; those of the last hundred that ended are kept, for their logs
//   tails-lease      the lease of its logs' last lines in the store (see log-tails.ts)
//   usage/           processor and memory of the last day (see usage-history.ts)
//   channels/        the unix sockets on which workers talk to it

import { basename, dirname, join } from "node:path";
import { SerialQueue } from "../../base/async/serial-queue.ts";
import type { Disk } from "../../io/disk/disk.ts";
import { readTextFile, writeTextFile } from "../../io/disk/text-file.ts";
import { forgetEnvironment } from "../instance/run-files.ts";
import { RUN_FILE } from "../instance/run-record.ts";
import { INSTANCES_FOLDER } from "./leftovers.ts";

export interface SavedLease {
  /** The agent's name under which it was registered. */
  readonly agent: string;
  readonly id: bigint;
  /** The store refused the agent, which came as this user: what it runs may outlive the lease. */
  readonly refusedAs?: string | undefined;
}

/** What was saved before this start of the machine may be a copy of a folder whose agent lives elsewhere. */
export interface FoundLease extends SavedLease {
  readonly isOfThisBoot: boolean;
}

export interface AgentFolderOptions {
  readonly path: string;
  /** Folders of ended instances that are kept for whoever wants to read their logs. Default 100. */
  readonly endedMax?: number;
  /** Of this start of the machine. */
  readonly bootId?: string;
}

export interface AgentFolderDependencies {
  readonly disk: Disk;
  /** A word that nobody else draws. */
  readonly drawWord: () => string;
}

export interface RemovedSlot {
  readonly worker: string;
  readonly slot: string;
}

const maxEnded = 100;

export class AgentFolder {
  readonly path: string;
  /** Public: tells two agents of one name apart. */
  readonly identity: string;
  /** Never leaves the machine. */
  readonly secret: string;
  readonly #disk: Disk;
  readonly #maxEnded: number;
  readonly #bootId: string;
  /** Instances' folders that are not in use, oldest first. */
  readonly #ended = new Set<string>();
  /** Nobody gets a folder while it, or the one above, is being removed. */
  readonly #turns = new SerialQueue();

  private constructor(options: AgentFolderOptions, disk: Disk, drawn: Drawn) {
    this.path = options.path;
    this.identity = drawn.identity;
    this.secret = drawn.secret;
    this.#disk = disk;
    this.#maxEnded = options.endedMax ?? maxEnded;
    this.#bootId = options.bootId ?? "";
  }

  /** Creates what is missing. Who opens it has locked it (src/io/lock/directory-lock.ts). */
  static async open(
    options: AgentFolderOptions,
    { disk, drawWord }: AgentFolderDependencies,
  ): Promise<AgentFolder> {
    await disk.makeFolder(join(options.path, INSTANCES_FOLDER));
    const folder = new AgentFolder(options, disk, await draw(options.path, disk, drawWord));
    for (const path of await folder.#instanceFolders()) {
      folder.#ended.add(path);
      // On a full disk the next start tries again.
      await forgetEnvironment(path, disk).catch(() => undefined);
    }
    return folder;
  }

  async readLease(): Promise<FoundLease | undefined> {
    const saved = parse(await readTextFile(this.#disk, join(this.path, "lease.json")));
    const { agent, id, bootId, refusedAs } = saved ?? {};
    if (typeof agent !== "string" || typeof id !== "string" || !/^[0-9a-f]{1,16}$/.test(id)) {
      return undefined;
    }
    return {
      agent,
      id: BigInt(`0x${id}`),
      isOfThisBoot: bootId === this.#bootId,
      ...(typeof refusedAs === "string" && { refusedAs }),
    };
  }

  async writeLease(lease: SavedLease | undefined): Promise<void> {
    const file = join(this.path, "lease.json");
    if (lease === undefined) return this.#disk.remove(file);
    const { agent, id, refusedAs } = lease;
    const text = JSON.stringify({ agent, id: id.toString(16), bootId: this.#bootId, refusedAs });
    await writeTextFile(this.#disk, file, `${text}\n`);
  }

  /** The instance's own folder, which is there afterwards. */
  take(worker: string, slot: string): Promise<string> {
    const folder = this.instanceFolder(worker, slot);
    this.#ended.delete(folder);
    return this.#turns.run(async () => {
      await this.#disk.makeFolder(folder);
      return folder;
    });
  }

  instanceFolder(worker: string, slot: string): string {
    return join(this.path, INSTANCES_FOLDER, worker, slot);
  }

  /** It has ended: its folder is kept for a while, and the oldest of those removed. */
  retire(worker: string, slot: string): Promise<RemovedSlot[]> {
    const folder = this.instanceFolder(worker, slot);
    this.#ended.delete(folder);
    this.#ended.add(folder);
    return this.tidy();
  }

  /** Removes what is more than is kept, and says whose it was. */
  tidy(): Promise<RemovedSlot[]> {
    return this.#turns.run(async () => {
      const removed: RemovedSlot[] = [];
      for (const folder of this.#ended.size > this.#maxEnded ? this.#leastMissed() : []) {
        if (this.#ended.size <= this.#maxEnded) break;
        if (await this.#removeEnded(folder))
          removed.push({ worker: basename(dirname(folder)), slot: basename(folder) });
      }
      return removed;
    });
  }

  /** First those whose worker has most later ones: a job of every minute is not to push out a stopped service's log. */
  #leastMissed(): string[] {
    const counts = new Map<string, number>();
    const ranked = [...this.#ended].reverse().map((folder) => {
      const later = counts.get(dirname(folder)) ?? 0;
      counts.set(dirname(folder), later + 1);
      return { folder, later };
    });
    return ranked
      .reverse()
      .sort((a, b) => b.later - a.later)
      .map(({ folder }) => folder);
  }

  async #removeEnded(folder: string): Promise<boolean> {
    // Somebody may live there whom nobody could kill.
    if (await this.#disk.exists(join(folder, RUN_FILE))) return false;
    // Taken again meanwhile.
    if (!this.#ended.delete(folder)) return false;
    await this.#disk.remove(folder);
    const above = dirname(folder);
    if ((await this.#disk.list(above)).length === 0) await this.#disk.remove(above);
    return true;
  }

  async #instanceFolders(): Promise<string[]> {
    const root = join(this.path, INSTANCES_FOLDER);
    const folders: string[] = [];
    for (const worker of await this.#disk.list(root)) {
      for (const slot of await this.#disk.list(join(root, worker))) {
        folders.push(join(root, worker, slot));
      }
    }
    return folders;
  }
}

interface Drawn {
  readonly identity: string;
  readonly secret: string;
}

/** Once for a folder. */
async function draw(path: string, disk: Disk, drawWord: () => string): Promise<Drawn> {
  const file = join(path, "agent.json");
  const { identity, secret } = parse(await readTextFile(disk, file)) ?? {};
  if (typeof identity === "string" && typeof secret === "string") return { identity, secret };
  const drawn = { identity: drawWord(), secret: drawWord() };
  await writeTextFile(disk, file, `${JSON.stringify(drawn)}\n`, { durable: true });
  return drawn;
}

function parse(text: string | undefined): Record<string, unknown> | undefined {
  try {
    const value: unknown = JSON.parse(text ?? "");
    return typeof value === "object" && value !== null ? { ...value } : undefined;
  } catch {
    return undefined;
  }
}
