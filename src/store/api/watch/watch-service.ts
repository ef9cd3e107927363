// The Watch service, which connects gRPC streams to the member's watch hub. Each stream gathers its
// responses until the current task ends, so everything delivered in one round is sent in one write.
// The responses match etcd's field by field.

import type { Clock, Timer } from "../../../io/time/clock.ts";
import type { GrpcServer } from "../../../rpc/grpc/server/server.ts";
import type { RawStreamCall } from "../../../rpc/grpc/server-types.ts";
import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";
import { WatchDefinition } from "../../../wire/generated/rpc.ts";
import { HeaderEncoder, ReplyWriter } from "../../../wire/reply-writer.ts";
import type { Replica } from "../../member/replica/replica.ts";
import type { WatchHub } from "../../mvcc/watch/watch-hub.ts";
import { type CallerSource, type StreamCaller, userOrRefusal } from "../auth/callers.ts";
import { CallerRefusedError } from "../failed-calls.ts";
import { TurnQuota } from "../limits/turn-quota.ts";
import type { StreamWatches } from "../load/load-handler.ts";
import { addRawService } from "../service-handlers.ts";
import { OutputPool } from "./output-pool.ts";
import type { ResponseLimit } from "./subscription.ts";
import { defaultMaxUnreadBytes, UnreadResponses } from "./unread-responses.ts";
import { WatchStream } from "./watch-stream.ts";

/**
 * A metadata key for callers that must buffer each response whole. Revisions larger than its value,
 * in bytes, are always sent in fragments.
 */
export const fragmentAboveName = "portal-fragment-above-bytes";

/** The length prefix of a gRPC message has 32 bits, and gRPC libraries read it as a signed number. */
const maxMessageBytes = 0x7fff_ffff;
const minProgressIntervalMs = 100;
const minStreamBytes = 64 * 1024;
const maxStreamBytes = 1024 * 1024;
const maxAllStreamsBytes = 256 * 1024 * 1024;
/** Quotas for all streams together. Each is a few milliseconds of work. */
const requestsPerTurn = 256;
const largeBytesPerTurn = 2 * 1024 * 1024;

export interface WatchServiceOptions {
  /**
   * Interval of progress notifications to idle watchers that asked for them. The default is 10
   * minutes, and the minimum is 100 ms.
   */
  readonly progressIntervalMs?: number;
  /**
   * Responses of at least this size are split for watchers that allow fragments. The default is 2
   * MiB.
   */
  readonly fragmentBytes?: number;
  /** Largest response to a watcher that does not allow fragments. Default and maximum 2 GiB - 1. */
  readonly maxResponseBytes?: number;
  /** Maximum total size of the large responses that clients have not read yet. */
  readonly maxUnreadBytes?: number;
}

export interface WatchServiceDependencies {
  readonly replica: Pick<Replica, "clusterId" | "memberId" | "header" | "watchHub" | "auth">;
  readonly callers: CallerSource;
  readonly clock: Clock;
}

interface ProgressTicker {
  readonly openedMs: number;
  readonly intervalMs: number;
  /** Set once a watcher of the stream has asked for progress notifications. */
  timer: Timer | undefined;
}

export class WatchService {
  readonly hub: WatchHub;
  readonly outputs = new OutputPool();
  readonly requestQuota = new TurnQuota(requestsPerTurn);
  readonly largeQuota = new TurnQuota(largeBytesPerTurn);
  readonly unread: UnreadResponses;
  readonly fragmentBytes: number;
  readonly #dependencies: WatchServiceDependencies;
  readonly #progressIntervalMs: number;
  readonly #maxResponseBytes: number;
  readonly #encoder: HeaderEncoder;
  readonly #writer = new ReplyWriter();
  readonly #streams = new Map<WatchStream, ProgressTicker>();
  readonly #withOutput: WatchStream[] = [];
  readonly #wantProgress = new Set<WatchStream>();
  readonly #unsubscribe: () => void;
  #openedStreams = 0;
  #header: Buffer | undefined;
  #headerRevision = -1;
  #headerTerm = -1;
  #term = 0;
  #sendQueued = false;

  constructor(options: WatchServiceOptions, dependencies: WatchServiceDependencies) {
    this.#dependencies = dependencies;
    this.hub = dependencies.replica.watchHub;
    this.fragmentBytes = options.fragmentBytes ?? 2 * 1024 * 1024;
    this.unread = new UnreadResponses(
      options.maxUnreadBytes ?? defaultMaxUnreadBytes,
      dependencies.clock,
    );
    this.#maxResponseBytes = Math.min(options.maxResponseBytes ?? maxMessageBytes, maxMessageBytes);
    const intervalMs = options.progressIntervalMs ?? 600_000;
    this.#progressIntervalMs = Math.max(intervalMs, minProgressIntervalMs);
    this.#encoder = new HeaderEncoder(
      dependencies.replica.clusterId,
      dependencies.replica.memberId,
    );
    this.#unsubscribe = dependencies.replica.auth.subscribe(() => {
      if (this.isAuthEnabled) for (const stream of this.#streams.keys()) stream.reauthorize();
    });
    this.hub.history.onCompacted = (compactRevision) => {
      for (const stream of this.#streams.keys()) stream.announceRevision(compactRevision);
    };
  }

  register(server: GrpcServer): void {
    addRawService(server, WatchDefinition, { watch: (call) => this.open(call) });
  }

  open(call: RawStreamCall): WatchStream {
    const stream = new WatchStream(this, call);
    // As in etcd, each stream's interval is up to 10% longer, so that streams opened together do not tick together.
    const jitter = ((++this.#openedStreams * 0.618_033_988_75) % 1) * 0.1;
    const intervalMs = this.#progressIntervalMs * (1 + jitter);
    this.#streams.set(stream, {
      openedMs: this.#dependencies.clock.now(),
      intervalMs,
      timer: undefined,
    });
    return stream;
  }

  get streamCount(): number {
    return this.#streams.size;
  }

  /** Lists the open watches for a load report. */
  readonly watches = (): StreamWatches[] =>
    [...this.#streams.keys()].flatMap((stream) => stream.watches ?? []);

  /** Returns the calls with a watch that has been quiet since before this compaction. */
  unresumableCalls(compactRevision: number): RawStreamCall[] {
    return [...this.#streams.keys()].flatMap((one) => one.callIfUnresumable(compactRevision) ?? []);
  }

  /** Whether authentication is enabled, so that watches need a permission check. */
  get isAuthEnabled(): boolean {
    return this.#dependencies.replica.auth.enabled;
  }

  responseLimitOf(call: RawStreamCall): ResponseLimit {
    const bytes = Number(call.metadata.get(fragmentAboveName));
    if (bytes > 0)
      return { maxBytes: Math.min(bytes, this.#maxResponseBytes), onOverflow: "fragments" };
    return { maxBytes: this.#maxResponseBytes, onOverflow: "cancellation" };
  }

  callerOf(call: RawStreamCall): StreamCaller {
    return this.#dependencies.callers.stream(call);
  }

  /**
   * Returns the error that forbids the caller to watch these keys, or undefined if the watch is
   * allowed.
   */
  refusal(caller: StreamCaller, key: Buffer, rangeEnd: Buffer): EtcdError | undefined {
    const user = userOrRefusal(caller);
    if (user instanceof CallerRefusedError) return user;
    return this.#dependencies.replica.auth.checkRange(user, key, rangeEnd);
  }

  /** Maximum buffered output of one stream, in bytes. It shrinks as the number of streams grows. */
  get maxStreamBytes(): number {
    const share = Math.floor(maxAllStreamsBytes / Math.max(1, this.#streams.size));
    return Math.min(maxStreamBytes, Math.max(minStreamBytes, share));
  }

  /** Ends every stream. The service cannot be used afterwards. */
  close(): void {
    this.#unsubscribe();
    for (const stream of [...this.#streams.keys()]) {
      stream.announceRevision();
      stream.end(EtcdErrors.stopped.code, EtcdErrors.stopped.message);
    }
  }

  /** Returns the encoded header field of a response with this revision and the current term. */
  headerField(revision: number): Buffer {
    const header = this.#header;
    if (
      header !== undefined &&
      revision === this.#headerRevision &&
      this.#term === this.#headerTerm
    ) {
      return header;
    }
    this.#term = this.#dependencies.replica.header().raftTerm;
    const writer = this.#writer;
    writer.begin(this.#encoder.size(revision, this.#term));
    this.#encoder.write(writer, revision, this.#term);
    const made = Buffer.from(writer.buffer.subarray(writer.start, writer.end));
    this.#header = made;
    this.#headerRevision = revision;
    this.#headerTerm = this.#term;
    return made;
  }

  /** Schedules a send for a stream that has gathered output. */
  onOutput(stream: WatchStream): void {
    this.#withOutput.push(stream);
    this.#queueSend();
  }

  onClosed(stream: WatchStream): void {
    this.#streams.get(stream)?.timer?.cancel();
    this.#streams.delete(stream);
    this.unread.release(stream);
    this.#wantProgress.delete(stream);
  }

  /** Schedules another attempt to answer this stream's progress request. */
  retryProgress(stream: WatchStream): void {
    this.#wantProgress.add(stream);
    this.#queueSend();
  }

  /** Starts the stream's periodic progress notifications. As in etcd, they tick at a fixed rate from its opening. */
  scheduleProgress(stream: WatchStream): void {
    const ticker = this.#streams.get(stream);
    if (ticker === undefined || ticker.timer !== undefined) return;
    const { clock } = this.#dependencies;
    const { openedMs, intervalMs } = ticker;
    let ticks = 0;
    const wait = () => {
      const openMs = clock.now() - openedMs;
      // A timer may fire slightly early, and ticks that were missed are dropped.
      ticks = Math.max(ticks, Math.floor(openMs / intervalMs)) + 1;
      ticker.timer = clock.setTimer(ticks * intervalMs - openMs, tick, { unref: true });
    };
    const tick = () => {
      stream.notifyProgress();
      if (!stream.isClosed) wait();
    };
    wait();
  }

  /**
   * Sends the output of all streams. It runs automatically on the next tick after output is
   * gathered.
   */
  send(): void {
    this.#term = this.#dependencies.replica.header().raftTerm;
    this.#answerProgress();
    this.#sendOutputs();
    this.#sendQueued = false;
    if (this.#wantProgress.size > 0) this.#queueSend();
  }

  #queueSend(): void {
    if (this.#sendQueued) return;
    this.#sendQueued = true;
    process.nextTick(() => this.send());
  }

  #answerProgress(): void {
    if (this.#wantProgress.size === 0) return;
    const streams = [...this.#wantProgress];
    this.#wantProgress.clear();
    for (const stream of streams) stream.tryProgress();
  }

  #sendOutputs(): void {
    const streams = this.#withOutput;
    for (let i = 0; i < streams.length; i++) (streams[i] as WatchStream).send();
    streams.length = 0;
  }
}
