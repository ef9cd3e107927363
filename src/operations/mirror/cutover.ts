// Completes a migration. Once the source has been free of writes for a while, both sides are compared
// and the leases are handed over.

import { OperationError } from "../../base/operation-error.ts";
import type { Client } from "../../client/client.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { differences, digestOf, pairsOf, type StoreDigest } from "./compare-stores.ts";
import type { Migration } from "./migration.ts";
import { onSide } from "./retry-transient.ts";

/** How long the source must be free of writes before the two sides are compared. */
const quietMs = 1_000;
const pollMs = 500;
const maxShownDifferences = 5;

export interface CutoverEvents {
  onLag(sourceRevision: number, lag: number, isCutoverRequested: boolean): void;
  onVerifying(): void;
  onDone(digest: StoreDigest, revision: number): void;
  note(text: string): void;
}

interface CutoverDependencies {
  readonly migration: Migration;
  readonly source: Client;
  readonly destination: Client;
  readonly events: CutoverEvents;
  readonly request: { readonly cutOver: boolean };
  readonly signal: AbortSignal;
}

/**
 * Polls the lag and performs the cutover. Resolves after the cutover, or when the signal aborts.
 */
export async function awaitCutover(dependencies: CutoverDependencies): Promise<void> {
  const { migration, events, request, signal } = dependencies;
  let quietSinceMs = 0;
  let quietRevision = -1;
  while (!signal.aborted) {
    await delay(systemClock, pollMs, signal);
    if (signal.aborted || !migration.isFollowing) continue;
    const sourceRevision = await migration.sourceRevision();
    const lag = Math.max(0, sourceRevision - migration.revision);
    events.onLag(sourceRevision, lag, request.cutOver);
    if (sourceRevision !== quietRevision || lag > 0) {
      quietRevision = sourceRevision;
      quietSinceMs = performance.now();
      continue;
    }
    if (!request.cutOver || performance.now() - quietSinceMs < quietMs) continue;
    if (await verifyAndFinish(dependencies, sourceRevision)) return;
    quietSinceMs = performance.now();
  }
}

/**
 * Compares both sides and completes the cutover if they match. Returns false if the source changed
 * during the comparison.
 */
async function verifyAndFinish(
  dependencies: CutoverDependencies,
  revision: number,
): Promise<boolean> {
  const { migration, source, destination, events } = dependencies;
  events.onVerifying();
  const [ours, theirs] = await Promise.all([
    onSide("source", () => digestOf(source)),
    onSide("destination", () => digestOf(destination)),
  ]);
  const isUnchanged = (await migration.sourceRevision()) === revision && ours.revision === revision;
  if (!isUnchanged) {
    events.note(
      "the source changed during the comparison; stop the clients that write to it (the migration continues)",
    );
    return false;
  }
  if (ours.keys !== theirs.keys || ours.sha256 !== theirs.sha256) {
    const found = await someDifferences(source, destination);
    throw new OperationError(
      `the two sides differ: ${ours.keys} keys at the source, ${theirs.keys} at the destination; ${found.join(", ")}`,
      "stop any other clients that write to the destination, then rerun the command with --replace",
    );
  }
  await migration.handOver();
  events.onDone(ours, revision);
  return true;
}

async function someDifferences(source: Client, destination: Client): Promise<string[]> {
  const found: string[] = [];
  for await (const { kind, key } of differences(pairsOf(source), pairsOf(destination))) {
    found.push(`${kind}: ${JSON.stringify(Buffer.from(key).toString())}`);
    if (found.length === maxShownDifferences) return [...found, "..."];
  }
  return found;
}
