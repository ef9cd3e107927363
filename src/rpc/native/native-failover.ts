// Chooses the member for a NativeClient that has several addresses. A member counts as serving once
// it has answered a linearizable read. The client leaves a member that has gone silent only when
// another one is serving, so an election or a blocked event loop does not cause a move.

import { anySignal, orAborted } from "../../base/async/abort.ts";
import { inRootContext } from "../../base/async/call-context.ts";
import { Status, StatusError } from "../../base/status.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay, settlesWithin } from "../../io/time/delay.ts";
import { maxCheckMs, quietMs } from "../../io/time/failover-timing.ts";
import type { ClientConnection } from "./client-connection.ts";
import { exchanges } from "./exchanges.ts";

/** Connects to one member and logs in. */
export type Opener = (signal: AbortSignal | undefined) => Promise<ClientConnection>;

export interface MonitorDependencies {
  /** The other members. */
  readonly rivals: readonly Opener[];
  patienceMs(): number;
  onMove(connection: ClientConnection, opener: Opener): void;
}

/** How long one member may take before the next one is tried in parallel. */
const staggerMs = 250;

/** Connects to the first member that is serving. If none is, rejects with the first one's error. */
export async function openServing(
  openers: readonly Opener[],
  outer: AbortSignal | undefined,
): Promise<[ClientConnection, Opener]> {
  const decided = new AbortController();
  const { signal, dispose } = anySignal([outer, decided.signal]);
  const attempt = async (open: Opener): Promise<[ClientConnection, Opener]> => {
    const connection = await open(signal);
    try {
      await orAborted(probe(connection), signal);
      signal.throwIfAborted();
    } catch (error) {
      connection.link.destroy();
      throw error;
    }
    decided.abort();
    return [connection, open];
  };
  const attempts: Promise<[ClientConnection, Opener]>[] = [];
  try {
    for (const open of openers) {
      const started = attempt(open);
      attempts.push(started);
      await settlesWithin(systemClock, staggerMs, orAborted(started, signal));
      if (signal.aborted) break;
    }
    return await Promise.any(attempts);
  } catch (error) {
    throw (error as AggregateError).errors[0];
  } finally {
    dispose();
  }
}

/** Monitors a connection until it closes or `onMove` replaces it. It sends nothing while idle. */
export function monitor(connection: ClientConnection, dependencies: MonitorDependencies): void {
  void inRootContext(async () => {
    let silentMs = 0;
    while (connection.isUsable) {
      await connection.whenWaiting();
      const { receivedMs } = connection.link;
      const patienceMs = dependencies.patienceMs();
      await delay(systemClock, patienceMs, connection.ending);
      const isSilent = connection.isWaiting && receivedMs === connection.link.receivedMs;
      silentMs = isSilent ? silentMs + patienceMs : 0;
      if (!isSilent || (!connection.hasPendingRequests && silentMs < quietMs)) continue;
      const replacement = await findReplacement(connection, patienceMs, dependencies.rivals);
      if (replacement) return dependencies.onMove(...replacement);
      silentMs = 0;
    }
  });
}

async function findReplacement(
  connection: ClientConnection,
  patienceMs: number,
  rivals: readonly Opener[],
): Promise<[ClientConnection, Opener] | undefined> {
  const { receivedMs } = connection.link;
  const recovered = new AbortController();
  const answer = probe(connection).then(() => recovered.abort());
  await settlesWithin(systemClock, patienceMs, answer);
  const hasFailed = await Promise.race([answer, undefined]).then(
    () => false,
    () => true,
  );
  // The answer may be queued behind a large reply.
  if (!hasFailed && receivedMs !== connection.link.receivedMs) return undefined;
  const limit = systemClock.setTimer(maxCheckMs, () => recovered.abort(), { unref: true });
  const { signal, dispose } = anySignal([recovered.signal, connection.ending]);
  // If no other member is serving either, the client stays and checks again.
  const replacement = await openServing(rivals, signal).catch(() => undefined);
  limit.cancel();
  dispose();
  return replacement;
}

/** Resolves if the member is serving. An error such as a missing permission is an answer too. */
async function probe(connection: ClientConnection): Promise<void> {
  try {
    await connection.send(exchanges.get, { key: Uint8Array.of(0) });
  } catch (error) {
    const code = error instanceof StatusError ? error.code : Status.UNAVAILABLE;
    if (notServingCodes.includes(code)) throw error;
  }
}

/** A learner answers with FAILED_PRECONDITION. */
const notServingCodes: readonly number[] = [
  Status.UNAVAILABLE,
  Status.DEADLINE_EXCEEDED,
  Status.FAILED_PRECONDITION,
];
