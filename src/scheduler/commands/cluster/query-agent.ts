// Sends a request to an agent through the store, on a dedicated lease. Each response chunk is
// deleted once it is read, so the store holds only a few at a time.

import { randomUUID } from "node:crypto";
import { gunzipSync } from "node:zlib";
import { tryParseJson } from "../../../base/encoding/try-parse-json.ts";
import { systemClock } from "../../../io/time/clock.ts";
import type { AgentRequest } from "../../shared/model/agent-requests.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { gzipSuffix, keys, prefixes } from "../../shared/model/keys.ts";
import type { Store } from "../../shared/store/store.ts";

export interface AgentQuery<Request extends AgentRequest> {
  readonly agent: string;
  readonly kind:
    | "logRequest"
    | "usageRequest"
    | "signalRequest"
    | "consoleRequest"
    | "eraseRequest";
  readonly request: Omit<Request, keyof AgentRequest>;
  /** Subject of the request for error messages, such as "demo/0". */
  readonly subject: string;
  /** Longest wait for the next chunk. Undefined means no limit. */
  readonly timeoutMs: number | undefined;
  readonly signal: AbortSignal;
}

const leaseMs = 30_000;
const maxOutputLength = 1024 * 1024;

/**
 * Yields the response until it is complete or the signal aborts. Throws a ControlError if the agent
 * stops responding.
 */
export async function* queryAgent<Request extends AgentRequest>(
  store: Store,
  query: AgentQuery<Request>,
): AsyncGenerator<Uint8Array, void> {
  if (store.queryAgent) return yield* store.queryAgent(query, query.signal);
  const { agent, kind, request, subject, timeoutMs } = query;
  const stop = new AbortController();
  const signal = AbortSignal.any([stop.signal, query.signal]);
  const lease = await store.grantLease(leaseMs);
  // Revoking the lease deletes any remaining chunks. If that fails, the lease expires in 30 s. The
  // revocation is tied to the signal, because the caller may abandon this generator, and the lease
  // would then be renewed forever.
  signal.addEventListener("abort", () => void lease.revoke().catch(() => undefined), {
    once: true,
  });
  if (signal.aborted) {
    lease.revoke().catch(() => undefined);
    return;
  }
  const giveUp = () => stop.abort();
  const wait = () =>
    timeoutMs === undefined ? undefined : systemClock.setTimer(timeoutMs, giveUp);
  let timer = wait();
  lease.lost.addEventListener("abort", giveUp, { once: true });
  try {
    const id = randomUUID();
    const value = JSON.stringify({ ...request, lease: lease.id.toString(16), gzip: true });
    const { revision } = await store.commit(
      [],
      [{ put: keys[kind](agent, id), value, lease: lease.id }],
    );
    for await (const events of store.watch(`${prefixes.logChunks}${id}/`, revision, signal)) {
      timer?.cancel();
      for (const { type, entry } of events) {
        if (type !== "put") continue;
        if (entry.value.length === 0) return;
        yield entry.key.endsWith(gzipSuffix)
          ? gunzipSync(entry.value, { maxOutputLength })
          : entry.value;
        await store.commit([], [{ delete: entry.key }]);
      }
      timer = wait();
    }
    if (query.signal.aborted) return;
    const hint = `check its state with \`portal agents show ${agent}\``;
    throw new ControlError(
      "unavailable",
      `Agent "${agent}" did not respond to the request for ${subject}`,
      {
        hint,
      },
    );
  } finally {
    timer?.cancel();
    stop.abort();
  }
}

/**
 * Returns an agent's JSON response, or undefined if the agent does not respond or the response is
 * malformed or longer than `maxBytes`.
 */
export async function queryAgentJson<Request extends AgentRequest>(
  store: Store,
  query: Omit<AgentQuery<Request>, "signal" | "subject">,
  maxBytes = Number.POSITIVE_INFINITY,
): Promise<unknown> {
  const { signal } = new AbortController();
  let bytes = Buffer.alloc(0);
  try {
    for await (const chunk of queryAgent(store, { ...query, subject: "", signal })) {
      bytes = Buffer.concat([bytes, chunk]);
      if (bytes.length > maxBytes) return undefined;
    }
    return tryParseJson(bytes.toString());
  } catch (error) {
    if (error instanceof ControlError) return undefined;
    throw error;
  }
}
