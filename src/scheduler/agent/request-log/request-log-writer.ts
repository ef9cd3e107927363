// Appends to one of a site's two logs, and rotates it. Every request either gets a line or is
// counted in a line that reports omissions.

import { join } from "node:path";
import type { Disk, DiskFile } from "../../../io/disk/disk.ts";
import { readAt, withFile } from "../../../io/disk/with-file.ts";
import type { RequestLogKind } from "../../shared/model/agent-requests.ts";
import { logFileName } from "../instance/logs/log-files.ts";
import { LogRotation } from "../instance/logs/log-rotation.ts";
import { logFolderOf, stampLine } from "./request-files.ts";

const mebibyte = 1024 * 1024;
const rotationRules = {
  all: { maxBytes: 4 * mebibyte, files: 3 },
  failed: { maxBytes: mebibyte, files: 3 },
} as const;
/** While this much text waits for the disk, further requests are only counted. */
const maxPendingBytes = mebibyte;

export class RequestLogWriter {
  readonly #kind: RequestLogKind;
  readonly #folder: string;
  readonly #path: string;
  readonly #disk: Disk;
  readonly #rotation: LogRotation;
  #pending = { text: "", requests: 0 };
  /** The number of requests that were dropped because of the disk, and not reported yet. */
  #dropped = 0;
  #latestAt = 0;
  #isPrepared = false;

  constructor(siteFolder: string, kind: RequestLogKind, disk: Disk) {
    this.#kind = kind;
    this.#folder = logFolderOf(siteFolder, kind);
    this.#path = join(this.#folder, logFileName);
    this.#disk = disk;
    // Nothing appends during a rotation, so copying and truncating the file loses no line.
    this.#rotation = new LogRotation(
      { folder: this.#folder, rules: rotationRules[kind] },
      { disk, collapseRange: async () => false },
    );
  }

  /** Queues the stamped lines of a report that covers `requests` requests and ends at `at`. */
  add(lines: readonly string[], requests: number, at: number): void {
    if (requests === 0) return;
    this.#latestAt = at;
    if (this.#pending.text.length >= maxPendingBytes) {
      this.#dropped += requests;
      return;
    }
    const omission = this.#omissionLine(
      requests - lines.length,
      "too many arrived before the agent could log them",
    );
    this.#pending.text += lines.join("") + omission;
    this.#pending.requests += requests;
  }

  /** Appends the queued lines in one write, or drops them and rejects. Calls must not overlap. */
  async flush(): Promise<void> {
    const text =
      this.#pending.text + this.#omissionLine(this.#dropped, "the disk was full or too slow");
    if (text === "") return;
    let unwritten = this.#pending.requests + this.#dropped;
    this.#pending = { text: "", requests: 0 };
    this.#dropped = 0;
    try {
      if (!this.#isPrepared) await this.#prepare();
      const size = await withFile(this.#disk, this.#path, "read-write", (it) => append(it, text));
      unwritten = 0;
      if (size > rotationRules[this.#kind].maxBytes) await this.#rotation.rotate();
    } catch (error) {
      this.#dropped += unwritten;
      this.#isPrepared = false;
      throw error;
    }
  }

  /** Creates the log, and completes a rotation or a line that was interrupted. */
  async #prepare(): Promise<void> {
    await this.#disk.makeFolder(this.#folder);
    await this.#rotation.rotate();
    const mode = (await this.#disk.exists(this.#path)) ? "read-write" : "create-exclusive";
    await withFile(this.#disk, this.#path, mode, async (file) => {
      const size = await file.size();
      if (size > 0 && String(await readAt(file, size - 1, 1)) !== "\n") await append(file, "\n");
    });
    this.#isPrepared = true;
  }

  #omissionLine(count: number, reason: string): string {
    if (count <= 0) return "";
    const noun = `${this.#kind === "failed" ? "failed " : ""}request${count === 1 ? "" : "s"}`;
    return stampLine(this.#latestAt, `portal: omitted ${count} ${noun}, because ${reason}\n`);
  }
}

/** Appends all of the text or none of it, and returns the file's new size. */
async function append(file: DiskFile, text: string): Promise<number> {
  const bytes = Buffer.from(text, "latin1");
  const size = await file.size();
  try {
    await file.write(bytes, 0, bytes.length, size);
  } catch (error) {
    await file.truncate(size);
    throw error;
  }
  return size + bytes.length;
}
