// Default values and validation of the HTTP/2 options.

import { assert } from "../../base/assert.ts";
import {
  Kind,
  type OptionKind,
  type OptionKinds,
  OptionRules,
  withoutNullish,
} from "../../base/options/option-rules.ts";
import { defaultFrameBytes, maxFrameBytes, maxWindowBytes } from "./frames.ts";
import type { Http2Options } from "./types.ts";

/**
 * The default limits. The windows are large because a gRPC message that waits for a WINDOW_UPDATE
 * costs a round trip.
 *
 * The frame rates allow for real peers on a fast loopback. grpc-go estimates bandwidth with a PING
 * for each batch of DATA, and deadlines that expire together reset thousands of streams at once.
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
  keepsOrder: false,
  announce: () => undefined,
};

/**
 * Header limits for listeners that serve etcd's API. Headers may total 1 MiB, as over HTTP/1.1. The
 * CONTINUATION limit is high enough to read twice that and reject it with an error message.
 */
export const etcdHeaderLimits: Http2Options = {
  headerListBytesMax: (1 << 20) + 4096,
  continuationsMax: 256,
};

const within = (least: number, most: number): OptionKind => ({
  wanted: `a number from ${least} to ${most}`,
  accepts: (value) => typeof value === "number" && value >= least && value <= most,
});

export const streamLimit = within(1, Number.POSITIVE_INFINITY);

/**
 * Validates options supplied by a user. Apply it early, because a session is created too late to
 * report an error to the caller.
 */
export const http2OptionRules = new OptionRules<Http2Options>("http2Options", {
  ...(Object.fromEntries(
    Object.keys(defaultHttp2Options).map((name) => [name, within(0, Number.POSITIVE_INFINITY)]),
  ) as OptionKinds<Http2Options>),
  keepsOrder: { ...Kind.boolean, isInternal: true },
  announce: { ...Kind.function, isInternal: true },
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
    "streamLowWaterBytes must not exceed streamHighWaterBytes",
  );
  return complete;
}

/**
 * Returns the options with the high-water mark set to `bytes`. A call's `write` and the session
 * must use the same mark, or a blocked writer might never get `onWritable`.
 */
export function withHighWater(options: Http2Options | undefined, bytes: number): Http2Options {
  const lowBytes = options?.streamLowWaterBytes ?? defaultHttp2Options.streamLowWaterBytes;
  return {
    ...withoutNullish(options),
    streamHighWaterBytes: bytes,
    streamLowWaterBytes: Math.min(lowBytes, bytes / 4),
  };
}
