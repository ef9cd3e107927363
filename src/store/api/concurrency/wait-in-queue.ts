// Queues a Lock or Campaign call and waits until its key is the oldest. If the call is cancelled or
// fails, its key is deleted.

import {
  type EnteredContender,
  KeyQueue,
  leave,
  sessionTtlSeconds,
} from "../../../client/key-queue/key-queue.ts";
import type { CallContext } from "../../../rpc/grpc/types.ts";
import type { ResponseHeader } from "../../../wire/generated/rpc.ts";
import type { Callers } from "../auth/callers.ts";
import { CallerClient, type LocalServer, unknownError } from "./caller-client.ts";

/**
 * Returns the caller's queue entry and the header of the response that showed it to be first. The
 * header is undefined if the lease expired earlier.
 */
export async function waitInQueue(
  server: LocalServer,
  callers: Callers,
  call: CallContext,
  {
    name,
    lease,
    value,
  }: { readonly name: Uint8Array; readonly lease: bigint; readonly value?: Uint8Array },
): Promise<{ readonly contender: EnteredContender; readonly header: ResponseHeader | undefined }> {
  using delegation = callers.delegate(call);
  const token = delegation?.token;
  const client = new CallerClient(server, call, { token });
  // This client ignores cancellation. Otherwise a key could be created without this function
  // learning of it, and it would not be deleted.
  const { signal } = new AbortController();
  const detached = new CallerClient(server, call, { signal, token });
  const contender = await new KeyQueue(name, detached).enter(
    await leaseOrNew(client, lease),
    value,
  );
  try {
    if (contender.isNew) client.throwIfCancelled();
    const header = await new KeyQueue(name, client).untilFirst(contender);
    // Waiting only reads. A caller that may no longer write its key could not release it.
    const refusal = !contender.isFirst && callers.checkPut(call, delegation, contender.key);
    if (refusal) throw unknownError(refusal.message);
    return { contender, header };
  } catch (error) {
    // The caller may have lost the permission to delete its key, which would then block the queue.
    using root = callers.delegateRoot();
    const cleaner = new CallerClient(server, call, { signal, token: root.token });
    await leave(cleaner, contender).catch(() => undefined);
    throw error;
  }
}

/** Returns `lease`, or grants a new lease if it is 0. */
export async function leaseOrNew(client: CallerClient, lease: bigint): Promise<bigint> {
  return lease === 0n ? (await client.grant({ TTL: sessionTtlSeconds })).ID : lease;
}
