// Deletes the artifacts that no worker, generation or order names, including interrupted uploads.
// The leading planner runs the pruner. stored-artifacts.ts explains why it cannot race with a deploy.
//
// Every generation in a worker's history keeps its artifact, so a rollback always finds its code. To
// bound the space, the pruner instead shortens a history whose artifacts are too large in total.

import { z } from "zod";
import type { Clock, Timer } from "../../io/time/clock.ts";
import { repeat } from "../../io/time/repeat.ts";
import { artifactLimits, artifactRecordSchema } from "../model/artifact.ts";
import { keys, prefixes } from "../model/keys.ts";
import { deploymentRecordSchema } from "../model/records.ts";
import { parseRecord } from "../store/record.ts";
import type { Entry, Store, StoreDependencies } from "../store/store.ts";
import { chunkKeys } from "./stored-artifacts.ts";

const intervalMs = 300_000;
/** An unused artifact is kept this long after its last write, for the deploy that will name it. */
const graceMs = 900_000;

/** Reads only these fields, so that a record from a newer release also protects its artifact. */
const referenceSchema = z.object({
  generation: z.number(),
  spec: z.object({
    artifact: z.object({ sha256: z.string(), url: z.unknown().optional() }).optional(),
  }),
});

/** Prunes periodically, from construction until `close`. */
export class ArtifactPruner {
  readonly #store: Store;
  readonly #clock: Clock;
  /** When each unused artifact was first seen unused, by the mod revision of its record. */
  #unusedSinceMs = new Map<number, number>();
  readonly #timer: Timer;

  constructor({ store, clock, log }: StoreDependencies) {
    this.#store = store;
    this.#clock = clock;
    this.#timer = repeat(clock, intervalMs, (signal) =>
      this.#prune(signal).catch((error) =>
        log.warn("cannot delete unused artifacts, retrying", { error }),
      ),
    );
  }

  close(): void {
    this.#timer.cancel();
  }

  async #prune(signal: AbortSignal): Promise<void> {
    const { artifacts, workers, revisions, orders, deployments } = prefixes;
    if ((await this.#store.read([artifacts])).entries.length === 0) return;
    const { entries } = await this.#store.read([
      artifacts,
      workers,
      revisions,
      orders,
      deployments,
    ]);
    const byKey = new Map(entries.map((entry) => [entry.key, entry]));
    const under = (prefix: string) => entries.filter(({ key }) => key.startsWith(prefix));
    await this.#shortenHistories(under(revisions), byKey);
    const used = new Set([workers, revisions, orders].flatMap(under).map(storedChecksumOf));
    const nowMs = this.#clock.now();
    const unusedSinceMs = new Map<number, number>();
    for (const { key, modRevision } of under(artifacts)) {
      const sha256 = key.slice(artifacts.length);
      if (used.has(sha256) || signal.aborted) continue;
      const sinceMs = this.#unusedSinceMs.get(modRevision) ?? nowMs;
      unusedSinceMs.set(modRevision, sinceMs);
      if (nowMs - sinceMs < graceMs) continue;
      const all = [key, ...chunkKeys(sha256, artifactLimits.maxStoredBytes)];
      await this.#store.commit(
        [{ key, modRevision }],
        all.map((one) => ({ delete: one })),
      );
    }
    this.#unusedSinceMs = unusedSinceMs;
  }

  /** Deletes the revisions whose artifacts exceed their worker's limit, counting from the newest. */
  async #shortenHistories(revisions: Entry[], byKey: ReadonlyMap<string, Entry>): Promise<void> {
    const histories = new Map<string, { readonly kept: Set<string>; bytes: number }>();
    for (const revision of revisions.toReversed()) {
      const [name = "", generation] = revision.key.slice(prefixes.revisions.length).split("/");
      const sha256 = storedChecksumOf(revision);
      const history = histories.get(name) ?? { kept: new Set(), bytes: 0 };
      histories.set(name, history);
      if (sha256 === undefined || history.kept.has(sha256)) continue;
      const artifact = byKey.get(keys.artifact(sha256));
      history.bytes += (artifact && parseRecord(artifactRecordSchema, artifact)?.bytes) ?? 0;
      const [worker, deployment] = [keys.worker(name), keys.deployment(name)];
      const needed = neededGenerations(byKey.get(worker), byKey.get(deployment));
      if (history.bytes <= artifactLimits.maxHistoryBytes || needed.includes(Number(generation))) {
        history.kept.add(sha256);
        continue;
      }
      const unchanged = [worker, deployment].map((key) => ({
        key,
        modRevision: byKey.get(key)?.modRevision ?? 0,
      }));
      await this.#store.commit(unchanged, [{ delete: revision.key }]);
    }
  }
}

/** Lists the generations that the planner may start, or roll back to. */
function neededGenerations(worker: Entry | undefined, deployment: Entry | undefined): unknown[] {
  const record = worker && parseRecord(referenceSchema, worker);
  const { generation, goodGeneration, serving } =
    (deployment && parseRecord(deploymentRecordSchema, deployment)) ?? {};
  return [record?.generation, generation, goodGeneration, serving];
}

function storedChecksumOf(entry: Entry): string | undefined {
  const artifact = parseRecord(referenceSchema, entry)?.spec.artifact;
  return artifact?.url === undefined ? artifact?.sha256.toLowerCase() : undefined;
}
