// The contracts between the store and the data of workers on one agent.
//
// The record of a worker's data promises its kept paths. This file checks the disk against that
// promise before anything uses or changes the data, and reports in the record whether it holds.
// kept-inventory.ts defines the check. It also carries out what a record requests: only `isDeleting`
// in the store removes any data.

import { dirname } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import { errorText } from "../../../base/error-text.ts";
import { silentLogger } from "../../../base/log/logger.ts";
import { LiveView } from "../../../client/watch/live-view.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import {
  describeContract,
  describeMissingPaths,
  inspectKeptData,
  type KeptInventory,
} from "../../shared/kept-data/kept-inventory.ts";
import { keptFolder } from "../../shared/kept-data/kept-layout.ts";
import { readLedger, writeLedger } from "../../shared/kept-data/link-ledger.ts";
import { hasPlacement } from "../../shared/kept-data/place-restored-data.ts";
import { isWithin } from "../../shared/kept-data/written-files.ts";
import {
  type DataRecord,
  dataRecordSchema,
  describeMissingData,
  missingDataEventKind,
  otherDirectoryState,
} from "../../shared/model/kept-data.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { isName } from "../../shared/model/names.ts";
import { workerRecordSchema } from "../../shared/model/records.ts";
import { parseKnownPart, recordOf } from "../../shared/store/record.ts";
import { type Entry, putJson, unchangedEntry } from "../../shared/store/store.ts";
import { clearKeptData } from "./clear-kept-data.ts";
import type { KeptNotices, KeptNoticesDependencies } from "./kept-notices.ts";
import { syncKeptLayout } from "./sync-kept-layout.ts";

export interface DataContractsOptions {
  readonly dataFolder: string;
  readonly agent: string;
  readonly identity: string;
}

export interface DataContractsDependencies extends KeptNoticesDependencies {
  readonly notices: KeptNotices;
}

/** Returns the `keep` settings with which a worker is running, or undefined if it is not. */
export type KeepOf = (worker: string) => readonly string[] | undefined;

/** Reports data that cannot be used now, but may return without a command. */
export class UnavailableDataError extends Error {
  override readonly name = "UnavailableDataError";
}

export class DataContracts {
  readonly #disk: TreeDisk;
  readonly #options: DataContractsOptions;
  readonly #dependencies: DataContractsDependencies;
  /** The last known entry of each worker's record. A restart during an outage is checked with it. */
  readonly #entries = new Map<string, Entry | undefined>();
  /** Keeps the inspections and changes of one worker's data apart. An idle queue is removed. */
  readonly #queues = new Map<string, { queue: SerialQueue; calls: number }>();

  constructor(options: DataContractsOptions, dependencies: DataContractsDependencies) {
    this.#disk = dependencies.disk;
    this.#options = options;
    this.#dependencies = dependencies;
  }

  /** Reads the record, which later checks use. Rejects if that fails and no earlier one is known. */
  async refresh(worker: string): Promise<void> {
    try {
      const { entries } = await this.#dependencies.store.readKeys([keys.data(worker)]);
      this.#entries.set(worker, entries[0]);
    } catch (error) {
      if (!this.#entries.has(worker)) throw error;
    }
  }

  /** Rejects if the data is elsewhere. A reinstalled agent inherits the orders of its name. */
  async requireHere(worker: string): Promise<void> {
    await this.refresh(worker);
    const problem = this.#describeOtherHolder(worker);
    if (problem) throw new Error(problem);
  }

  /** Calls `onChange` whenever `sync` may have work to do. */
  watch(onChange: () => void): LiveView {
    // The agent's other views already report an outage.
    const dependencies = { ...this.#dependencies, log: silentLogger };
    return new LiveView({ prefixes: [prefixes.data], onChange }, dependencies);
  }

  /**
   * Reads all records, carries out requested deletions, sets aside data that a restore elsewhere has
   * replaced, and reports the rest. `removeReleases` removes the releases that link to the data, and
   * returns false if one is still in use. Resolves to false if a deletion or a move has failed.
   */
  async sync(removeReleases: (worker: string) => Promise<boolean>, keepOf?: KeepOf) {
    let isDone = true;
    const known = new Map(this.#entries);
    const { entries } = await this.#dependencies.store.read([prefixes.data]);
    const found = new Map(entries.map((it) => [it.key.slice(prefixes.data.length), it]));
    for (const worker of new Set([...known.keys(), ...found.keys()])) {
      // An entry that has changed during the read may be the newer one.
      if (this.#entries.get(worker) !== known.get(worker)) continue;
      if (found.has(worker) || keepOf?.(worker)) this.#entries.set(worker, found.get(worker));
      else this.#entries.delete(worker);
    }
    for (const [worker, entry] of found) {
      if (!isName(worker)) continue;
      await this.#clear(worker, entry, removeReleases).catch((error) => {
        isDone = false;
        this.#log(worker, error);
      });
    }
    await this.reportAll(keepOf);
    return isDone;
  }

  /** Calls `report` for each worker whose data is here. */
  async reportAll(keepOf?: KeepOf): Promise<void> {
    for (const worker of [...this.#entries.keys()].filter(isName))
      await this.report(worker, keepOf?.(worker));
  }

  /**
   * Adds new paths to the worker's record, or reports there that its data is missing. It uses the
   * store only if something has changed. With `isThorough`, it also notices a directory that the
   * program has emptied. Never rejects.
   */
  async report(worker: string, keep: readonly string[] | undefined, isThorough = false) {
    const { store } = this.#dependencies;
    try {
      const [entry, record] = [this.#entries.get(worker), this.recordOf(worker)];
      if (!entry || record?.agent !== this.#options.agent) return;
      const named = keep ?? (record.filled ? undefined : await this.#readKeep(worker));
      const next = await this.exclusively(worker, async () => {
        if (await this.isBeingRestored(worker)) return record;
        const described = await this.#describe(worker, record, named, isThorough);
        return (await this.isBeingRestored(worker)) ? record : described;
      });
      if (isDeepStrictEqual(JSON.parse(JSON.stringify(next)), record)) return;
      await syncKeptLayout(this.#disk, this.#options.dataFolder, worker, next.filled);
      const { committed } = await store.commit([unchangedEntry(entry)], [putJson(entry.key, next)]);
      await this.refresh(worker);
      if (!committed || next.problem === record.problem) return;
      const text = next.problem ?? `the kept data of ${worker} is back on agent ${record.agent}`;
      this.#dependencies.notices.report(worker, missingDataEventKind, text);
    } catch (error) {
      this.#log(worker, error);
    }
  }

  /** Runs `work` after all earlier work on the worker's data. It must not be nested. */
  exclusively<Result>(worker: string, work: () => Promise<Result>): Promise<Result> {
    const held = this.#queues.get(worker) ?? { queue: new SerialQueue(), calls: 0 };
    this.#queues.set(worker, held);
    held.calls++;
    return held.queue.run(work).finally(() => --held.calls === 0 && this.#queues.delete(worker));
  }

  /** Returns the inventory, or rejects if no process may use the data. */
  async require(worker: string, keep?: readonly string[]): Promise<KeptInventory> {
    const { agent } = this.#options;
    if (await this.isBeingRestored(worker))
      throw new UnavailableDataError(`the data of ${worker} is being restored`);
    const inventory = await this.inspect(worker, keep);
    const hasData = this.recordOf(worker) || inventory.ledger.paths.length > 0 || keep?.length;
    let problem = this.#describeOtherHolder(worker);
    if (hasData) problem ??= describeMissingPaths(worker, agent, inventory);
    if (!problem && !inventory.folder && keep?.length) problem = await this.#findBareKept();
    if (problem) throw new UnavailableDataError(problem);
    return inventory;
  }

  /** Compares the disk with the last known record. Call it inside `exclusively`. */
  inspect(worker: string, keep?: readonly string[]): Promise<KeptInventory> {
    const record = this.recordOf(worker);
    return inspectKeptData(this.#disk, this.#options.dataFolder, worker, record, keep);
  }

  /** Returns the last known record, if it pins the worker to this machine. */
  recordOf(worker: string): DataRecord | undefined {
    const entry = this.#entries.get(worker);
    const record = entry && recordOf(dataRecordSchema, entry);
    return record?.identity === this.#options.identity ? record : undefined;
  }

  isBeingRestored(worker: string): Promise<boolean> {
    return hasPlacement(this.#disk, this.#options.dataFolder, worker);
  }

  /** Returns the record that describes the disk. It never drops a path that the disk lacks. */
  async #describe(
    worker: string,
    record: DataRecord,
    keep: readonly string[] | undefined,
    isThorough: boolean,
  ): Promise<DataRecord> {
    const { dataFolder, agent } = this.#options;
    const inventory = await inspectKeptData(this.#disk, dataFolder, worker, record, keep);
    const problem = describeMissingPaths(worker, agent, inventory);
    if (problem && record.isDeleting) return record;
    if (problem) return { ...record, problem, directory: inventory.folder && record.directory };
    const earlier = isThorough ? undefined : record;
    const contract = await describeContract(this.#disk, dataFolder, worker, inventory, earlier);
    // A volume may have been unmounted since the inspection. The contract then describes the bare
    // mount point, so the old one stays, and the next check reports the data as missing.
    if (!isDeepStrictEqual([contract.volumes, contract.filled], [record.volumes, record.filled])) {
      const again = await inspectKeptData(this.#disk, dataFolder, worker, record, keep);
      if (describeMissingPaths(worker, agent, again)) return record;
    }
    // An empty path that no setting names is left over from a failed deploy, and promises nothing.
    // It stays kept through the ledger, which lacks a restored path until the first link.
    const ledger = await readLedger(this.#disk, dataFolder, worker);
    const isPromised = (path: string) =>
      !ledger?.paths.includes(path) ||
      (keep ?? record.paths ?? [path]).includes(path) ||
      contract.filled?.some((it) => it.path === path) ||
      inventory.paths.some((it) => it.path === path && it.replacement);
    const cleared = { problem: undefined, isReported: undefined, formerPaths: undefined };
    const found = inventory.paths.flatMap((it) => it.replacement?.path ?? []);
    const replacements = found.length > 0 ? found : undefined;
    const paths = contract.paths?.filter(isPromised);
    return { ...record, ...contract, paths, replacements, ...cleared };
  }

  async #clear(worker: string, entry: Entry, removeReleases: (it: string) => Promise<boolean>) {
    const { dataFolder, agent, identity } = this.#options;
    const record = recordOf(dataRecordSchema, entry);
    const isReplaced = record?.replaces === identity && record.identity !== identity;
    const isDeleting = record?.isDeleting && record.identity === identity && record.agent === agent;
    if (!record || !(isDeleting || record.replaces === identity)) return;
    if (await this.isBeingRestored(worker)) return;
    if ((isReplaced || isDeleting) && !(await removeReleases(worker))) return;
    await this.exclusively(worker, async () => {
      if (!isReplaced && !isDeleting) return;
      const inventory = await this.inspect(worker);
      const notice = `was restored on ${record.agent}. Its files here, which may be newer than that backup, stay`;
      const startRescue = (near: string) =>
        this.#dependencies.notices.startRescue(worker, near, notice);
      const folder = keptFolder(dataFolder, worker);
      await clearKeptData(this.#disk, folder, inventory, isDeleting ? undefined : startRescue);
      await writeLedger(this.#disk, dataFolder, worker, undefined);
      if (inventory.unmounted.length > 0)
        this.#dependencies.notices.warn(
          worker,
          `may still have files on the volume of ${inventory.unmounted[0]}, which is not mounted`,
        );
    });
    const next = putJson(entry.key, { ...record, replaces: undefined });
    const change = isDeleting ? { delete: entry.key } : next;
    await this.#dependencies.store.commit([unchangedEntry(entry)], [change]);
    await this.refresh(worker);
  }

  /** A new worker's record lists no volumes, but the others show whether kept/ is one. */
  async #findBareKept(): Promise<string | undefined> {
    const { dataFolder, agent } = this.#options;
    const root = await this.#disk.realPath(dirname(keptFolder(dataFolder, "any")));
    for (const other of this.#entries.keys()) {
      if (!root || !this.recordOf(other)?.volumes?.some((it) => isWithin(root, it))) continue;
      const inventory = await this.inspect(other);
      if (inventory.unmounted.some((it) => isWithin(root, it)))
        return describeMissingPaths(other, agent, inventory);
    }
    return undefined;
  }

  #describeOtherHolder(worker: string): string | undefined {
    const entry = this.#entries.get(worker);
    const record = entry && recordOf(dataRecordSchema, entry);
    if (!record || record.identity === this.#options.identity) return undefined;
    return describeMissingData(worker, record, otherDirectoryState);
  }

  async #readKeep(worker: string): Promise<readonly string[] | undefined> {
    const [entry] = (await this.#dependencies.store.readKeys([keys.worker(worker)])).entries;
    const record = entry && parseKnownPart(workerRecordSchema, entry);
    return record && (record.spec.keep ?? []);
  }

  /** The agent's other views already report an outage of the store. */
  #log(worker: string, error: unknown): void {
    const level = (error as NodeJS.ErrnoException).syscall ? "warn" : "debug";
    this.#dependencies.log[level](`cannot update the kept data of ${worker}: ${errorText(error)}`);
  }
}
