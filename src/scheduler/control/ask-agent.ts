// Asks an agent through the store, on a lease of its own, and takes the answers away as they come, so that never more than
// some chunks lie there.

import { randomUUID } from "node:crypto";
import { gunzipSync } from "node:zlib";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { gzipSuffix, prefixes } from "../model/keys.ts";
import type { AgentRequest } from "../model/records.ts";
import type { Store } from "../store/store.ts";
import { ControlError } from "./control-error.ts";

export interface Question<Request extends AgentRequest> {
  readonly agent: string;
  readonly keyOf: (agent: string, id: string) => string;
  readonly request: Omit<Request, keyof AgentRequest>;
  /** For messages: "demo/0". */
  readonly about: string;
  /** How long the agent may be silent; undefined: for ever. */
  readonly patienceMs: number | undefined;
  readonly signal: AbortSignal;
}

const leaseMs = 30_000;
const maxOutputLength = 1024 * 1024;

/** Ends with the answer, or when the signal aborts. Throws a ControlError when the agent does not answer to the end. */
export async function* askAgent<Request extends AgentRequest>(
  store: Store,
  question: Question<Request>,
  clock: Clock = systemClock,
): AsyncGenerator<Uint8Array, void> {
  const { agent, keyOf, request, about, patienceMs } = question;
  const stop = new AbortController();
  const signal = AbortSignal.any([stop.signal, question.signal]);
  const lease = await store.grantLease(leaseMs);
  // What the agent may still have written goes with it; if not now, in half a minute. Also when nobody asks this generator
  // for more, or ends it: the lease would be renewed for ever.
  signal.addEventListener("abort", () => void lease.revoke().catch(() => undefined), {
    once: true,
  });
  if (signal.aborted) {
    lease.revoke().catch(() => undefined);
    return;
  }
  const giveUp = () => stop.abort();
  const wait = () => (patienceMs === undefined ? undefined : clock.setTimer(patienceMs, giveUp));
  let timer = wait();
  lease.lost.addEventListener("abort", giveUp, { once: true });
  try {
    const id = randomUUID();
    const value = JSON.stringify({ ...request, lease: lease.id.toString(16), gzip: true });
    const { revision } = await store.commit(
      [],
      [{ put: keyOf(agent, id), value, lease: lease.id }],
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
    if (question.signal.aborted) return;
    const hint = `\`portal agents show ${agent}\` tells whether it is there`;
    throw new ControlError("unavailable", `Agent "${agent}" does not answer for ${about}`, {
      hint,
    });
  } finally {
    timer?.cancel();
    stop.abort();
  }
}
