// Records the CPU and memory usage of this machine and of each worker on it for the last day. The
// history is saved to the data directory every five minutes and at shutdown. A failed read or write
// only causes a gap in the history.

import { join } from "node:path";
import { z } from "zod";
import { tryParseJson } from "../../../base/encoding/try-parse-json.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { readTextFile, writeTextFile } from "../../../io/disk/text-file.ts";
import type { Clock } from "../../../io/time/clock.ts";
import {
  stepOf,
  type UsagePoints,
  type UsageRequest,
  usagePointsSchema,
  usageSpans,
} from "../../shared/model/agent-requests.ts";
import type { AgentRecord, StateRecord } from "../../shared/model/records.ts";

const seriesSchema = z.object({ hour: usagePointsSchema, day: usagePointsSchema });
type Series = z.output<typeof seriesSchema>;
type Reading = Pick<StateRecord, "cpuUsed" | "memoryBytes">;

/** Name of the machine's own series. It is not a valid worker name. */
const machineSeries = "_machine";
const fileSuffix = ".json";
/**
 * Maximum number of series. Further workers have no history until an old series expires, after a
 * day without readings.
 */
const maxSeries = 1_000;
const retentionMs = usageSpans.day.stepMs * usageSpans.day.steps;

export class UsageHistory {
  readonly #folder: string;
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #series = new Map<string, Series>();
  readonly #unsaved = new Set<string>();
  #savedMs: number;
  #pendingIo: Promise<void>;

  constructor(dataFolder: string, { disk, clock }: { readonly disk: Disk; readonly clock: Clock }) {
    this.#folder = join(dataFolder, "usage");
    this.#disk = disk;
    this.#clock = clock;
    this.#savedMs = clock.now();
    // If a file cannot be read, the history starts empty.
    this.#pendingIo = this.#load().catch(() => undefined);
  }

  recordMachine({
    cpus,
    cpuUsed,
    memoryUsedBytes,
  }: Pick<AgentRecord, "cpus" | "cpuUsed" | "memoryUsedBytes">): void {
    this.#record(machineSeries, { cpuUsed: cpuUsed * cpus, memoryBytes: memoryUsedBytes });
    if (this.#clock.now() - this.#savedMs >= usageSpans.day.stepMs) void this.save();
  }

  /** Records one reading for each worker, summed over its instances. */
  recordInstances(states: readonly (Reading & { readonly worker: string })[]): void {
    const sums = new Map<string, Reading>();
    for (const { worker, cpuUsed, memoryBytes } of states) {
      const sum = sums.get(worker) ?? { cpuUsed: 0, memoryBytes: 0 };
      sums.set(worker, {
        cpuUsed: sum.cpuUsed + cpuUsed,
        memoryBytes: sum.memoryBytes + memoryBytes,
      });
    }
    for (const [worker, sum] of sums) this.#record(worker, sum);
  }

  async read({
    worker = machineSeries,
    span,
  }: Pick<UsageRequest, "worker" | "span">): Promise<UsagePoints> {
    await this.#pendingIo;
    return this.#series.get(worker)?.[span] ?? [];
  }

  /** Writes the changed series to disk. Never rejects. */
  save(): Promise<void> {
    this.#savedMs = this.#clock.now();
    // After a failure the readings remain in memory, and a later save writes them.
    this.#pendingIo = this.#pendingIo.then(() => this.#write()).catch(() => undefined);
    return this.#pendingIo;
  }

  #record(name: string, { cpuUsed, memoryBytes }: Reading): void {
    if (this.#series.size >= maxSeries && !this.#series.has(name)) return;
    const series = this.#series.get(name) ?? { hour: [], day: [] };
    this.#series.set(name, series);
    this.#unsaved.add(name);
    for (const span of ["hour", "day"] as const) {
      const at = stepOf(this.#clock.wallNow(), span);
      const [, mean, peak, count] = series[span].findLast(([begin]) => begin === at) ?? [
        at,
        0,
        0,
        0,
      ];
      // Drop points that lie in the future, which exist if the clock was set back.
      series[span] = series[span].filter(([begin]) => begin < at).slice(1 - usageSpans[span].steps);
      const cores = Number(((mean * count + cpuUsed) / (count + 1)).toFixed(5));
      series[span].push([at, cores, Math.max(peak, memoryBytes), count + 1]);
    }
  }

  async #load(): Promise<void> {
    for (const file of await this.#disk.list(this.#folder)) {
      if (!file.endsWith(fileSuffix)) continue;
      const text = await readTextFile(this.#disk, join(this.#folder, file));
      const series = seriesSchema.safeParse(tryParseJson(text)).data;
      if (series) this.#series.set(file.slice(0, -fileSuffix.length), series);
    }
  }

  async #write(): Promise<void> {
    if (this.#unsaved.size > 0) await this.#disk.makeFolder(this.#folder);
    for (const [name, series] of this.#series) {
      const path = join(this.#folder, name + fileSuffix);
      if (this.#unsaved.delete(name)) await writeTextFile(this.#disk, path, JSON.stringify(series));
      else if ((series.hour.at(-1)?.[0] ?? 0) < this.#clock.wallNow() - retentionMs) {
        this.#series.delete(name);
        await this.#disk.remove(path);
      }
    }
  }
}
