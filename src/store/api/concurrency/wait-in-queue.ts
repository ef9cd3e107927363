// A call of the Lock or the Election service that waits for its turn. A caller that goes away meanwhile leaves no key behind.

import {
  KeyQueue,
  leave,
  sessionTtlSeconds,
  type TakenSeat,
} from "../../../client/recipes/key-queue.ts";
import type { CallContext } from "../../../rpc/grpc/types.ts";
import type { ResponseHeader } from "../../../wire/generated/rpc.ts";
import { CallerClient, type LocalServer } from "./caller-client.ts";

/** The header is that of the answer which said that it is the caller's turn; undefined when its lease has ended before. */
export async function waitInQueue(
  server: LocalServer,
  call: CallContext,
  {
    name,
    lease,
    value,
  }: { readonly name: Uint8Array; readonly lease: bigint; readonly value?: Uint8Array },
): Promise<{ readonly seat: TakenSeat; readonly header: ResponseHeader | undefined }> {
  const client = new CallerClient(server, call);
  // Goes on when the caller has gone: a seat that nobody has heard of could not be given back.
  const detached = new CallerClient(server, call, new AbortController().signal);
  const seat = await new KeyQueue(name, detached).enter(await leaseOrNew(client, lease), value);
  try {
    if (seat.isNew) client.throwIfCancelled();
    return { seat, header: await new KeyQueue(name, client).untilFirst(seat) };
  } catch (error) {
    await leave(detached, seat).catch(() => undefined);
    throw error;
  }
}

/** The lease itself, or a new one for 0. */
export async function leaseOrNew(client: CallerClient, lease: bigint): Promise<bigint> {
  return lease === 0n ? (await client.grant({ TTL: sessionTtlSeconds })).ID : lease;
}
