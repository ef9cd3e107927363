// Warns a worker's owner about its files, and announces the directories in which they are rescued.

import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import { createRescueFolder, rescueDays } from "../../shared/kept-data/rescue-folders.ts";
import type { InstalledRelease } from "../../shared/kept-data/written-files.ts";
import { newPathEventKind, unkeptEventKind } from "../../shared/model/kept-data.ts";
import { keys } from "../../shared/model/keys.ts";
import { isApp } from "../../shared/model/processes.ts";
import { workerRecordSchema } from "../../shared/model/records.ts";
import type { EventWriter } from "../../shared/store/event-writer.ts";
import { parseKnownPart } from "../../shared/store/record.ts";
import type { StoreDependencies } from "../../shared/store/store.ts";

export interface KeptNoticesOptions {
  readonly dataFolder: string;
  readonly agent: string;
}

export interface KeptNoticesDependencies extends StoreDependencies {
  readonly disk: TreeDisk;
  readonly events: Pick<EventWriter, "write">;
}

export class KeptNotices {
  readonly #options: KeptNoticesOptions;
  readonly #dependencies: KeptNoticesDependencies;

  constructor(options: KeptNoticesOptions, dependencies: KeptNoticesDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
  }

  /** `text` continues a sentence that begins with the worker's name. */
  warn(worker: string, text: string): void {
    this.report(worker, unkeptEventKind, `${worker} on agent ${this.#options.agent} ${text}`);
  }

  report(worker: string, kind: string, text: string): void {
    // The worker chooses the file names, and the message reaches terminals.
    const message = text.replace(/\p{Cc}/gu, "?");
    this.#dependencies.log.warn(message);
    void this.#dependencies.events.write([{ kind, worker, agent: this.#options.agent, message }]);
  }

  /**
   * Creates a directory for entries of the directory `near`, and announces it with `notice`. Each
   * `suffix` has its own limit on the number of such directories.
   */
  async startRescue(worker: string, near: string, notice: string, suffix = "") {
    const { disk, clock } = this.#dependencies;
    const folder = await createRescueFolder(disk, {
      dataFolder: this.#options.dataFolder,
      group: worker + suffix,
      near: (await disk.realPath(near)) ?? near,
      now: clock.wallNow(),
    });
    this.warn(worker, `${notice} in ${folder} for up to ${rescueDays} days`);
    return folder;
  }

  /** Starts the rescue of written files that are not kept. */
  startUnkeptRescue(worker: string, release: InstalledRelease, names: string[], isMinor = false) {
    const notice = `had written files without --keep (${names.join(", ")}). They stay`;
    // Files that refuse no update can come with every deploy, so they must not displace the others.
    return this.startRescue(worker, release.path, notice, isMinor ? "@logs" : "");
  }

  /** A kept directory such as db/ would otherwise hide new migrations without a trace. */
  async warnOfIgnored(worker: string, shown: string, example: string): Promise<void> {
    const path = shown.replace(/\/$/, "");
    const remedy = (await this.#isApp(worker))
      ? `by adding /${path} to \`exclude\` in portal.yaml`
      : `with --exclude /${path}`;
    this.warn(
      worker,
      shown === path
        ? `keeps ${path}, so it ignores the deployed copy. Omit that ${remedy}`
        : `keeps ${path}/, so it ignores the deployed files there, such as ${example}. Move code out of that directory, and omit the rest ${remedy}`,
    );
  }

  /** Says which type a new path has got from its name, and how to choose the other. */
  async noteGuessedType(worker: string, path: string, isFile: boolean): Promise<void> {
    const other = typeName(!isFile);
    const remedy = (await this.#isApp(worker))
      ? `list it in \`keep\` as \`{ ${other}: ${path} }\` and deploy again`
      : `run \`portal worker set ${worker} 'keepTypes.${isFile ? "directories" : "files"}=[${path}]'\``;
    const what = isFile ? "a file, which the program may create" : "a new, empty directory";
    const message = `${worker} keeps ${path} as ${what}. If it should be a ${other}, ${remedy}`;
    const { agent } = this.#options;
    void this.#dependencies.events.write([{ kind: newPathEventKind, worker, agent, message }]);
  }

  /** The wording of a message must not fail an installation. */
  async #isApp(worker: string): Promise<boolean> {
    const found = await this.#dependencies.store.readKeys([keys.worker(worker)]).catch(() => {});
    const record = found?.entries[0] && parseKnownPart(workerRecordSchema, found.entries[0]);
    return record ? isApp(record.spec) : false;
  }
}

export function typeName(isFile: boolean): "file" | "directory" {
  return isFile ? "file" : "directory";
}
