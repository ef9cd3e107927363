// Chooses the member for a NativeClient that has several addresses. A member counts as serving once
// it has answered a linearizable read. The client leaves a member that has gone silent only when
// another one is serving, so an election or a blocked event loop does not cause a move.

import { anySignal, orAborted } from "../../base/async/abort.ts";
import { inRootContext } from "../../base/async/call-context.ts";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import { Status, StatusError } from "../../base/status.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay, settlesWithin, waitAtMost } from "../../io/time/delay.ts";
import { maxCheckMs, maxReachMs, quietMs } from "../../io/time/failover-timing.ts";
import type { ClientConnection } from "./client-connection.ts";
import { exchanges } from "./exchanges.ts";
import { isRefusal } from "./refused-requests.ts";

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
/** How soon a member that was unavailable is tried again, while another one has yet to answer. */
const retryMs = 1_000;

/** Connects to the first member that is serving. If none is, rejects with a refusal or the first error. */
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
  const retried = withResolvers<[ClientConnection, Opener]>();
  const retry = async (open: Opener, error: unknown): Promise<void> => {
    if (!(error instanceof StatusError) || error.code !== Status.UNAVAILABLE) return;
    await delay(systemClock, retryMs, signal);
    if (!signal.aborted) attempt(open).then(retried.resolve, (next) => retry(open, next));
  };
  try {
    for (const open of openers) {
      const started = attempt(open);
      attempts.push(started);
      started.catch((error: unknown) => retry(open, error));
      await settlesWithin(systemClock, staggerMs, orAborted(started, signal));
      if (signal.aborted) break;
    }
    return await Promise.race([retried.promise, Promise.any(attempts)]);
  } catch (error) {
    const { errors } = error as AggregateError;
    throw errors.find(isRefusal) ?? errors[0];
  } finally {
    decided.abort();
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
      const search = findReplacement(connection, patienceMs, dependencies.rivals).then(
        (replacement) => replacement && dependencies.onMove(...replacement),
      );
      // A slow search continues beside the next one, because the other members may be far away.
      await waitAtMost(systemClock, patienceMs + maxCheckMs, search);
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
  const limit = systemClock.setTimer(maxReachMs, () => recovered.abort(), { unref: true });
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
