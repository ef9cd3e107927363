// The changes that a pod makes to its data directory while no member has it open.

import { randomUUID } from "node:crypto";
import { join } from "node:path";
import type { Disk } from "../../io/disk/disk.ts";
import { readTextFile, writeTextFile } from "../../io/disk/text-file.ts";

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
  async discardMember(): Promise<void> {
    const discarded = `${this.#memberFolder}.discarded`;
    await this.#disk.remove(discarded);
    if (!(await this.hasMemberFolder())) return;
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
    await this.#disk.makeFolder(this.#dataDir);
    await writeTextFile(this.#disk, this.#tokenFile, token, { durable: true });
    await this.#disk.syncFolder(this.#dataDir);
    return token;
  }

  /** Deletes the token, so that the cluster cannot be founded again if its member is deleted. */
  async endFounding(): Promise<void> {
    if (!(await this.#disk.exists(this.#tokenFile))) return;
    await this.#disk.remove(this.#tokenFile);
    await this.#disk.syncFolder(this.#dataDir);
  }
}
