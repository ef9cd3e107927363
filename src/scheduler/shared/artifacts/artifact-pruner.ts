// Deletes the artifacts that no worker, generation or order names, including interrupted uploads.
// The leading planner runs the pruner. stored-artifacts.ts explains why it cannot race with a deploy.
//
// Every generation in a worker's history keeps its artifact, so a rollback always finds its code. To
// bound the space, the pruner instead shortens a history whose artifacts are too large in total.

import { z } from "zod";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { repeat } from "../../../io/time/repeat.ts";
import { artifactLimits, artifactRecordSchema, storedName } from "../model/artifact.ts";
import { keys, prefixes } from "../model/keys.ts";
import { deploymentRecordSchema } from "../model/records.ts";
import { parseRecord, textOf } from "../store/record.ts";
import {
  type Entry,
  type Store,
  type StoreDependencies,
  unchangedEntry,
  unchangedKey,
} from "../store/store.ts";
import { deleteSharedChunks, readManifest } from "./shared-chunks.ts";
import { artifactDeletion } from "./stored-artifacts.ts";

export interface PruneOptions {
  /** These workers keep only the code that the planner may still start. */
  readonly withoutHistory?: readonly string[];
  /** Decides whether the unused artifact with this record is deleted now. */
  readonly mayDelete: (record: Entry) => boolean;
}

const intervalMs = 300_000;
/** An unused artifact is kept this long after its last write, for the deploy that will name it. */
const graceMs = 900_000;

/** Reads only these fields, so that a record from a newer release also protects its artifact. */
const referenceSchema = z.object({
  generation: z.number(),
  spec: z.object({
    artifact: z
      .object({
        sha256: z.string().toLowerCase(),
        app: z.string().optional(),
        url: z.unknown().optional(),
      })
      .optional(),
  }),
});
const layoutSchema = artifactRecordSchema.pick({ isShared: true });

/** Prunes periodically, from construction until `close`. */
export class ArtifactPruner {
  readonly #store: Store;
  readonly #clock: Clock;
  /** When each unused artifact was first seen unused, by the mod revision of its record. */
  #unusedSinceMs = new Map<number, number>();
  /** Identifies the records that the last finished pass started from. */
  #prunedState = "";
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
    if ((await this.#store.read([prefixes.artifacts, keys.uploadFence])).entries.length === 0)
      return;
    // A pass reads every manifest, which an idle cluster should not pay for.
    const { entries } = await readRecords(this.#store);
    const state = entries.map(({ modRevision }) => modRevision).join();
    if (state === this.#prunedState && this.#unusedSinceMs.size === 0) return;
    const nowMs = this.#clock.now();
    const unusedSinceMs = new Map<number, number>();
    await pruneArtifacts(this.#store, {
      mayDelete: ({ modRevision }) => {
        const sinceMs = this.#unusedSinceMs.get(modRevision) ?? nowMs;
        unusedSinceMs.set(modRevision, sinceMs);
        return !signal.aborted && nowMs - sinceMs >= graceMs;
      },
    });
    this.#unusedSinceMs = unusedSinceMs;
    this.#prunedState = state;
  }
}

/** Runs one pass, and returns the number of deleted artifacts. Passes may run concurrently. */
export async function pruneArtifacts(store: Store, options: PruneOptions): Promise<number> {
  const { artifacts, workers, revisions, orders, chunkIndex } = prefixes;
  const index = (await store.read([chunkIndex])).entries;
  const sizes = new Map(
    index.map((one) => [one.key.slice(chunkIndex.length), Number(textOf(one)) || 0]),
  );
  await shortenHistories(store, sizes, options);
  const { byKey, under } = await readRecords(store);
  const used = new Set([workers, revisions, orders].flatMap(under).map(storedNameOf));
  const unlisted = new Set(sizes.keys());
  let deleted = 0;
  for (const record of under(artifacts)) {
    const artifact = record.key.slice(artifacts.length);
    const isDue = !used.has(artifact) && options.mayDelete(record);
    if (
      isDue &&
      (await store.commit([unchangedEntry(record)], artifactDeletion(artifact))).committed
    ) {
      deleted++;
    } else if (parseRecord(layoutSchema, record)?.isShared) {
      for (const id of await readManifest(store, artifact)) unlisted.delete(id);
    }
  }
  const fence = unchangedKey(keys.uploadFence, byKey.get(keys.uploadFence));
  await deleteSharedChunks(store, [...unlisted], fence);
  return deleted;
}

async function readRecords(store: Store) {
  const { artifacts, workers, revisions, orders, deployments } = prefixes;
  const wanted = [artifacts, workers, revisions, orders, deployments, keys.uploadFence];
  const { entries } = await store.read(wanted);
  const under = (prefix: string) => entries.filter(({ key }) => key.startsWith(prefix));
  return { entries, under, byKey: new Map(entries.map((entry) => [entry.key, entry])) };
}

/**
 * Deletes the revisions whose artifacts exceed their worker's limit, counting from the newest. A
 * shared chunk counts once. Those of the newest artifact are free, so a large app keeps a history.
 */
async function shortenHistories(
  store: Store,
  chunkSizes: ReadonlyMap<string, number>,
  { withoutHistory = [] }: PruneOptions,
): Promise<void> {
  const { byKey, under } = await readRecords(store);
  const start = (name: string) => ({ name, kept: new Set(), counted: new Set(), bytes: 0 });
  let history = start("");
  for (const revision of under(prefixes.revisions).reverse()) {
    const [name = "", generation] = revision.key.slice(prefixes.revisions.length).split("/");
    if (name !== history.name) history = start(name);
    const artifact = storedNameOf(revision);
    if (artifact === undefined || history.kept.has(artifact)) continue;
    const entry = byKey.get(keys.artifact(artifact));
    const { bytes = 0, isShared } = (entry && parseRecord(artifactRecordSchema, entry)) ?? {};
    if (!isShared) history.bytes += bytes;
    for (const id of isShared ? await readManifest(store, artifact) : []) {
      if (history.kept.size > 0 && !history.counted.has(id))
        history.bytes += chunkSizes.get(id) ?? 0;
      history.counted.add(id);
    }
    const [worker, deployment] = [keys.worker(name), keys.deployment(name)];
    const needed = neededGenerations(byKey.get(worker), byKey.get(deployment));
    const fits = history.bytes <= artifactLimits.maxHistoryBytes && !withoutHistory.includes(name);
    if (fits || needed.includes(Number(generation))) {
      history.kept.add(artifact);
      continue;
    }
    const unchanged = [worker, deployment].map((key) => unchangedKey(key, byKey.get(key)));
    await store.commit(unchanged, [{ delete: revision.key }]);
  }
}

/** Lists the generations that the planner may start, or roll back to. */
function neededGenerations(worker: Entry | undefined, deployment: Entry | undefined): unknown[] {
  const record = worker && parseRecord(referenceSchema, worker);
  const { generation, goodGeneration, serving, fallback } =
    (deployment && parseRecord(deploymentRecordSchema, deployment)) ?? {};
  return [record?.generation, generation, goodGeneration, serving, fallback?.generation];
}

function storedNameOf(entry: Entry): string | undefined {
  const artifact = parseRecord(referenceSchema, entry)?.spec.artifact;
  return artifact && artifact.url === undefined ? storedName(artifact) : undefined;
}
