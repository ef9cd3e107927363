// The changes that a pod makes to its data directory while no member has it open.

import { randomUUID } from "node:crypto";
import { join } from "node:path";
import type { Logger } from "../../base/log/logger.ts";
import type { Disk } from "../../io/disk/disk.ts";
import { makeDurableFolder } from "../../io/disk/durable-folder.ts";
import { readTextFile, writeTextFile } from "../../io/disk/text-file.ts";
import { logDiscard, retainedRange } from "../../store/wal/log-discard.ts";

export class PodVolume {
  readonly #dataDir: string;
  readonly #disk: Disk;
  readonly #memberFolder: string;
  readonly #tokenFile: string;

  constructor(dataDir: string, disk: Disk) {
    this.#dataDir = dataDir;
    this.#disk = disk;
    this.#memberFolder = join(dataDir, "member");
    this.#tokenFile = join(dataDir, "founding-token");
  }

  hasMemberFolder(): Promise<boolean> {
    return this.#disk.exists(this.#memberFolder);
  }

  /** Deletes the member's files. The rename keeps a crash from leaving half of a member. */
  async discardMember(log: Logger): Promise<void> {
    const discarded = `${this.#memberFolder}.discarded`;
    await this.#disk.remove(discarded);
    if (!(await this.hasMemberFolder())) return;
    const path = this.#memberFolder;
    // A log that cannot be read is reported without its range.
    const range = await retainedRange(this.#disk, join(path, "wal")).catch(() => ({}));
    if (range) logDiscard(log, "replacedMember", range, { path });
    await this.#disk.rename(this.#memberFolder, discarded);
    await this.#disk.syncFolder(this.#dataDir);
    await this.#disk.remove(discarded);
  }

  /**
   * Returns the token of the cluster that this volume is founding. It is stored before the cluster
   * is recorded, so that a pod that crashes in between can tell that the record is its own.
   */
  foundingToken(): Promise<string | undefined> {
    return readTextFile(this.#disk, this.#tokenFile);
  }

  async beginFounding(): Promise<string> {
    const token = randomUUID();
    await makeDurableFolder(this.#disk, this.#dataDir);
    await writeTextFile(this.#disk, this.#tokenFile, token, { durable: true });
    return token;
  }

  /** Deletes the token, so that the cluster cannot be founded again if its member is deleted. */
  async endFounding(): Promise<void> {
    if (!(await this.#disk.exists(this.#tokenFile))) return;
    await this.#disk.remove(this.#tokenFile);
    await this.#disk.syncFolder(this.#dataDir);
  }
}
