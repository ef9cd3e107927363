// Makes the replies and events of `NativeClient` readable in JSON.stringify and console.log.

import { printable, serializable } from "../../base/encoding/printable.ts";
import type { Event, TxnResponse } from "../../wire/generated/portal.ts";

/** The fields in which a reply can hold bytes or other messages. */
interface AnyReply extends Partial<TxnResponse> {
  readonly key?: unknown;
  readonly keys?: unknown;
  readonly prevKv?: object;
  readonly prevKvs?: readonly object[];
  readonly kvs?: readonly object[];
}

export function printableReply<Reply>(reply: Reply): Reply {
  const { header, key, keys, prevKv, prevKvs, kvs, results } = reply as AnyReply;
  if (header) serializable(header);
  if (prevKv) printable(prevKv);
  (kvs ?? prevKvs)?.forEach(printable);
  if (results) for (const { result } of results) if (result) printableReply(result.value);
  return (key || keys ? printable : serializable)(reply as Reply & object);
}

export function printableEvent(event: Event): Event {
  if (event.kv) printable(event.kv);
  if (event.prevKv) printable(event.prevKv);
  return event;
}
