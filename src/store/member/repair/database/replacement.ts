// Replaces a damaged database, whose manifest may be unreadable, with a fetched one. The steps in the
// member's directory are:
//
// 1. `db.damaged` marks the database, which is then no longer served.
// 2. The new database is downloaded to `fetched.part/`, which resumes after a crash. A member
//    that has found no donor has built it in `rebuilt.part/` before step 1 instead.
// 3. That directory is renamed to `fetched/`. This is the commit point.
// 4. The damaged files move to `quarantine/`, and the marker follows them.
// 5. The new files move into place, and `fetched/` is removed.
//
// A start resumes steps 4 and 5. The marker tells it whose files `db` and `tables/` are.

import { join } from "node:path";
import { assert } from "../../../../base/assert.ts";
import type { Disk } from "../../../../io/disk/disk.ts";
import { makeDurableFolder } from "../../../../io/disk/durable-folder.ts";
import { withFile } from "../../../../io/disk/with-file.ts";
import { encodeChecked, readChecked } from "../../disk/checked-file.ts";
import { downloadFolderName } from "../../snapshot/database-download.ts";
import type { DatabaseDamage } from "../damage-of.ts";

const markerName = "db.damaged";

export class Replacement {
  readonly folder: string;
  readonly partFolder: string;
  readonly rebuiltFolder: string;
  readonly quarantine: string;
  readonly #marker: string;
  readonly #fetched: string;
  readonly #disk: Disk;

  constructor(memberFolder: string, disk: Disk) {
    this.partFolder = join(memberFolder, downloadFolderName);
    this.rebuiltFolder = join(memberFolder, "rebuilt.part");
    this.quarantine = join(memberFolder, "quarantine");
    this.#marker = join(memberFolder, markerName);
    this.#fetched = join(memberFolder, "fetched");
    this.folder = memberFolder;
    this.#disk = disk;
  }

  async mark(damage: DatabaseDamage): Promise<void> {
    const bytes = Buffer.from(encodeChecked(damage));
    // An existing marker suffices, and so does the empty one that a full disk leaves.
    await withFile(this.#disk, this.#marker, "create-exclusive-durable", (file) =>
      file.write(bytes, 0, bytes.length, 0),
    ).catch(async (error: unknown) => {
      if (!(await this.#disk.exists(this.#marker))) throw error;
    });
    await this.#disk.syncFolder(this.folder);
  }

  async readMark(): Promise<DatabaseDamage | undefined> {
    if (!(await this.#disk.exists(this.#marker))) return undefined;
    const finding = `${this.#marker} marks the database as damaged`;
    return (await readChecked(this.#disk, this.#marker)) ?? { kind: "database", finding };
  }

  unmark(): Promise<void> {
    return this.#disk.remove(this.#marker);
  }

  /** Switches to the durable database in `source`. The old one must be marked. */
  async commit(source = this.partFolder): Promise<void> {
    // Without the marker, `finish` would take the damaged files for the new ones.
    assert(await this.#disk.exists(this.#marker), "only a marked database can be replaced");
    await this.#disk.remove(this.quarantine);
    await makeDurableFolder(this.#disk, this.quarantine, this.folder);
    await this.#disk.rename(source, this.#fetched);
    await this.finish();
  }

  /** Completes a replacement that has reached its commit point. Resolves to false if there is none. */
  async finish(): Promise<boolean> {
    const disk = this.#disk;
    if (!(await disk.exists(this.#fetched))) return false;
    await disk.syncFolder(this.folder);
    if (await disk.exists(this.#marker)) {
      await disk.makeFolder(this.quarantine);
      await this.#move(["db", "db.next", "db.part", "tables"], this.folder, this.quarantine);
      await this.#move([markerName], this.folder, this.quarantine);
    }
    await this.#move(["tables", "db"], this.#fetched, this.folder);
    await disk.remove(this.#fetched);
    await disk.syncFolder(this.folder);
    return true;
  }

  /** Removes the damaged database's table files, except the one with the damage. */
  async shrink({ fileName }: DatabaseDamage): Promise<void> {
    const tables = join(this.folder, "tables");
    for (const id of await this.#disk.list(tables)) {
      for (const name of await this.#disk.list(join(tables, id)))
        if (name !== fileName) await this.#disk.remove(join(tables, id, name));
    }
  }

  async #move(names: readonly string[], from: string, to: string): Promise<void> {
    const disk = this.#disk;
    for (const name of names) {
      if (!(await disk.exists(join(from, name)))) continue;
      await disk.remove(join(to, name));
      await disk.rename(join(from, name), join(to, name));
    }
    await disk.syncFolder(to);
    await disk.syncFolder(from);
  }
}
