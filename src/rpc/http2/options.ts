// Defaults of the HTTP/2 limits, and the check that a set of them makes sense.

import { assert } from "../../base/assert.ts";
import { LenientRules } from "../../base/options/lenient-rules.ts";
import {
  type OptionKind,
  type OptionKinds,
  withoutNullish,
} from "../../base/options/option-rules.ts";
import { defaultFrameBytes, maxFrameBytes, maxWindowBytes } from "./frames.ts";
import type { Http2Options } from "./types.ts";

/**
 * Windows are large because a gRPC message that waits for a WINDOW_UPDATE costs a round trip. The
 * rates allow what real peers do on a fast loopback: grpc-go measures bandwidth with a PING for each
 * batch of DATA, and deadlines that pass together reset thousands of streams at once.
 */
export const defaultHttp2Options: Required<Http2Options> = {
  maxConcurrentStreams: 10_000,
  streamWindowBytes: 1 << 20,
  connectionWindowBytes: 8 << 20,
  maxFrameBytes: defaultFrameBytes,
  headerListBytesMax: 64 << 10,
  headerTableBytes: 4_096,
  encoderTableBytesMax: 4_096,
  continuationsMax: 64,
  settingsPerSecondMax: 200,
  pingsPerSecondMax: 50_000,
  emptyDataPerSecondMax: 1_000,
  resetsPerSecondMax: 5_000,
  prioritiesPerSecondMax: 2_000,
  windowUpdatesPerSecondMax: 20_000,
  unknownFramesPerSecondMax: 1_000,
  sessionBytesMax: 64 << 20,
  totalBytesMax: 512 << 20,
  streamHighWaterBytes: 64 << 10,
  streamLowWaterBytes: 16 << 10,
  handshakeTimeoutMs: 10_000,
  writeStallTimeoutMs: 60_000,
  streamStallTimeoutMs: 10_000,
  pendingStreamsMax: 10_000,
};

/** Where etcd's API is served: a mebibyte, as over HTTP/1.1, and enough frames to read twice that and refuse it in words. */
export const etcdHeaderLimits: Http2Options = {
  headerListBytesMax: (1 << 20) + 4096,
  continuationsMax: 256,
};

const within = (least: number, most: number): OptionKind => ({
  wanted: `a number from ${least} to ${most}`,
  accepts: (value) => typeof value === "number" && value >= least && value <= most,
});

export const streamLimit = within(1, Number.POSITIVE_INFINITY);

/** For who takes the options from a user: a session is made when it is too late to tell anybody. */
export const http2OptionRules = new LenientRules<Http2Options>("http2Options", {
  ...(Object.fromEntries(
    Object.keys(defaultHttp2Options).map((name) => [name, within(0, Number.POSITIVE_INFINITY)]),
  ) as OptionKinds<Http2Options>),
  maxConcurrentStreams: streamLimit,
  maxFrameBytes: within(defaultFrameBytes, maxFrameBytes),
  streamWindowBytes: within(1, maxWindowBytes),
  connectionWindowBytes: within(1, maxWindowBytes),
  headerTableBytes: within(0, maxFrameBytes),
});

export function completeOptions(options: Http2Options | undefined): Required<Http2Options> {
  const complete = {
    ...defaultHttp2Options,
    ...withoutNullish(options && http2OptionRules.read(options)),
  };
  assert(
    complete.streamLowWaterBytes <= complete.streamHighWaterBytes,
    "the low-water mark must not be above the high-water mark",
  );
  return complete;
}

/** The mark above which a call's `write` says to wait must be the one after which the session tells it to go on. */
export function withHighWater(options: Http2Options | undefined, bytes: number): Http2Options {
  const lowBytes = options?.streamLowWaterBytes ?? defaultHttp2Options.streamLowWaterBytes;
  return {
    ...withoutNullish(options),
    streamHighWaterBytes: bytes,
    streamLowWaterBytes: Math.min(lowBytes, bytes / 4),
  };
}
