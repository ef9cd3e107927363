// The files that an instance keeps for a later agent. run.json identifies the running processes.
// `status` holds the exit status, which the wrapper shell writes. outcome.json records that the
// instance must not run again.

import { join } from "node:path";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { readTextFile, writeTextFile } from "../../../io/disk/text-file.ts";
import { type ExitStatus, parseStatus } from "../../../io/process/processes.ts";
import { formatRunRecord, parseRunRecord, type RunRecord, runFileName } from "./run-record.ts";
import type { InstanceOptions, InstanceOutcome } from "./types.ts";

type Order = Pick<InstanceOptions, "generation" | "fencingToken" | "restartsAsked">;

export class RunFiles {
  readonly statusPath: string;
  readonly #disk: Disk;
  readonly #runPath: string;
  readonly #outcomePath: string;
  readonly #queue = new SerialQueue();

  constructor(folder: string, disk: Disk) {
    this.#disk = disk;
    this.statusPath = join(folder, "status");
    this.#runPath = join(folder, runFileName);
    this.#outcomePath = join(folder, "outcome.json");
  }

  async readRun(): Promise<RunRecord | undefined> {
    return parseRunRecord(await readTextFile(this.#disk, this.#runPath));
  }

  writeRun(record: RunRecord): Promise<void> {
    return this.#queue.run(() => {
      return writeTextFile(this.#disk, this.#runPath, formatRunRecord(record));
    });
  }

  removeRun(): Promise<void> {
    return this.#queue.run(() => this.#disk.remove(this.#runPath));
  }

  /**
   * Returns the saved exit status. Returns undefined if there is none, because the machine went
   * down or the wrapper shell was killed too.
   */
  async readStatus(): Promise<ExitStatus | undefined> {
    const text = await readTextFile(this.#disk, this.statusPath).catch(() => undefined);
    return parseStatus(text ?? "");
  }

  /**
   * Returns the saved outcome, unless it belongs to an earlier order, generation or restart
   * request.
   */
  async readOutcome(order: Order): Promise<InstanceOutcome | undefined> {
    try {
      const text = await readTextFile(this.#disk, this.#outcomePath);
      const saved: Order & { outcome: InstanceOutcome } = JSON.parse(text ?? "null");
      const isOurs =
        saved.generation === order.generation &&
        saved.fencingToken === order.fencingToken &&
        saved.restartsAsked >= order.restartsAsked;
      return isOurs ? saved.outcome : undefined;
    } catch {
      return undefined;
    }
  }

  writeOutcome(order: Order, outcome: InstanceOutcome): Promise<void> {
    const { generation, fencingToken, restartsAsked } = order;
    const text = JSON.stringify({ generation, fencingToken, restartsAsked, outcome });
    return this.#queue.run(() => writeTextFile(this.#disk, this.#outcomePath, `${text}\n`));
  }

  removeOutcome(): Promise<void> {
    return this.#queue.run(() => this.#disk.remove(this.#outcomePath));
  }
}

/**
 * Ignores the failure of a file operation. The files serve only a later agent, and a full disk must
 * not stop supervision.
 */
export async function ignoreFailure(work: Promise<unknown>): Promise<void> {
  await work.catch(() => undefined);
}
