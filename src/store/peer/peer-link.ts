// The state that all connections to one peer share: its id, addresses, status and counters.

import type { PeerContext } from "./peer-context.ts";
import type { PeerCounters } from "./peer-metrics.ts";
import { PeerStatus } from "./peer-status.ts";
import { UrlPicker } from "./peer-url.ts";

export interface PeerLink {
  readonly context: PeerContext;
  readonly peerId: bigint;
  readonly picker: UrlPicker;
  readonly status: PeerStatus;
  readonly counters: PeerCounters;
}

export function linkTo(context: PeerContext, peerId: bigint, urls: readonly string[]): PeerLink {
  const counters = context.metrics.of(peerId);
  const status = new PeerStatus(peerId, context.clock, context.log, counters);
  return { context, peerId, picker: new UrlPicker(urls), status, counters };
}
