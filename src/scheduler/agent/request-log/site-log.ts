// The request logs and the traffic history of one site. Recording changes only memory. The owner
// calls the methods that use the disk, one at a time.

import { join } from "node:path";
import { z } from "zod";
import { tryParseJson } from "../../../base/encoding/try-parse-json.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { readTextFile, writeTextFile } from "../../../io/disk/text-file.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { stepOf, type UsageSpan, usageSpans } from "../../shared/model/agent-requests.ts";
import type { RequestReport } from "../../shared/model/request-reports.ts";
import {
  addPoints,
  type TrafficPoint,
  trafficPointsSchema,
} from "../../shared/model/traffic-points.ts";
import { formatRequestLine } from "../../shared/protocols/request-lines.ts";
import { stampLine, trafficFileName } from "./request-files.ts";
import { RequestLogWriter } from "./request-log-writer.ts";

const spans = ["hour", "day"] as const;
const savedSchema = z.object({
  createRevision: z.number().optional(),
  hour: trafficPointsSchema,
  day: trafficPointsSchema,
});

export class SiteLog {
  /** Distinguishes the worker from a later one of the same name. */
  createRevision: number | undefined;
  readonly #folder: string;
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #all: RequestLogWriter;
  readonly #failed: RequestLogWriter;
  /** The points by the start of their step. */
  readonly #history: Record<UsageSpan, Map<number, TrafficPoint>> = {
    hour: new Map(),
    day: new Map(),
  };
  #isSaved = true;
  #savedMs = Number.NEGATIVE_INFINITY;

  constructor(folder: string, { disk, clock }: { readonly disk: Disk; readonly clock: Clock }) {
    this.#folder = folder;
    this.#disk = disk;
    this.#clock = clock;
    this.#all = new RequestLogWriter(folder, "all", disk);
    this.#failed = new RequestLogWriter(folder, "failed", disk);
  }

  record({ records, requests, failures, latencies }: RequestReport): void {
    const now = this.#clock.wallNow();
    const all: string[] = [];
    const failed: string[] = [];
    // A report may have waited for the agent, so it counts at the time of its last record.
    let at = now;
    for (const record of records) {
      at = Math.min(Math.max(record.at, 0), now);
      const line = stampLine(at, formatRequestLine(record));
      all.push(line);
      if (record.cause !== undefined) failed.push(line);
    }
    this.#all.add(all, requests, at);
    this.#failed.add(failed, failures, at);
    for (const span of spans)
      this.#count(span, { at: stepOf(at, span), requests, failures, latencies });
    this.#isSaved = false;
  }

  points(span: UsageSpan): TrafficPoint[] {
    return [...this.#history[span].values()];
  }

  /** Adds the saved history to the recorded one. Call it once, before the first `save`. */
  async load(): Promise<void> {
    const text = await readTextFile(this.#disk, join(this.#folder, trafficFileName));
    const saved = savedSchema.safeParse(tryParseJson(text)).data;
    if (!saved) return;
    this.createRevision = saved.createRevision;
    for (const span of spans) for (const point of saved[span]) this.#count(span, point);
  }

  /** Writes the queued lines. The failures go first, because the disk may be nearly full. */
  flush(): Promise<void> {
    return this.#failed.flush().finally(() => this.#all.flush());
  }

  /** Writes the history if it has changed, unless the last attempt was within `intervalMs`. */
  async save(intervalMs: number): Promise<void> {
    if (this.#isSaved || this.#clock.now() - this.#savedMs < intervalMs) return;
    this.#isSaved = true;
    this.#savedMs = this.#clock.now();
    const { createRevision } = this;
    const text = JSON.stringify({
      createRevision,
      hour: this.points("hour"),
      day: this.points("day"),
    });
    try {
      await writeTextFile(this.#disk, join(this.#folder, trafficFileName), text);
    } catch (error) {
      this.#isSaved = false;
      throw error;
    }
  }

  #count(span: UsageSpan, point: TrafficPoint): void {
    const points = this.#history[span];
    points.set(point.at, addPoints(points.get(point.at), point));
    const [oldest = 0] = points.keys();
    if (points.size > usageSpans[span].steps) points.delete(oldest);
  }
}
