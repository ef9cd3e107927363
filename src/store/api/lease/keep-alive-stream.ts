// One LeaseKeepAlive stream. A renewal that this member can decide synchronously allocates no
// promise and no object. Other renewals run concurrently, and the stream pauses when too many are
// in flight. Responses keep the order of the requests.

import { runSteps } from "../../../base/async/steps.ts";
import { type FieldReader, varintSizeBig } from "../../../base/encoding/varint.ts";
import { Status, type StatusCode, StatusError } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { RawStreamCall, RawStreamHandler } from "../../../rpc/grpc/server-types.ts";
import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import {
  type HeaderEncoder,
  numberFieldSize,
  type ReplyWriter,
} from "../../../wire/reply-writer.ts";
import { RenewResult } from "../../lease/lessor.ts";
import { checkLease } from "../../member/apply/auth-gate.ts";
import { isUnfinished } from "../../member/apply/outcome.ts";
import type { Replica } from "../../member/replica/replica.ts";
import type { CallerSource, StreamCaller } from "../auth/callers.ts";
import type { TurnQuota } from "../limits/turn-quota.ts";

/** The parts of the replica that renewals use. */
export type RenewingReplica = Pick<
  Replica,
  "clusterId" | "memberId" | "store" | "lessor" | "auth" | "raftTerm" | "canReadNow" | "leaseCalls"
>;

/** Objects shared by all keep-alive streams. They hold no state of a stream between messages. */
export interface KeepAliveShared {
  readonly callers: CallerSource;
  readonly header: HeaderEncoder;
  readonly writer: ReplyWriter;
  readonly reader: FieldReader;
  readonly quota: TurnQuota;
}

/**
 * Maximum renewals in flight per stream. On the leader they share log entries, but on a follower
 * each one occupies a connection to the leader.
 */
const maxWaitingAtLeader = 1024;
const maxWaitingElsewhere = 8;

interface Renewal {
  readonly id: bigint;
  readonly revision: number;
  readonly term: number;
  /**
   * The TTL in seconds, 0 if the lease does not exist, or undefined while the renewal is in flight.
   */
  ttl: number | undefined;
}

export class KeepAliveStream implements RawStreamHandler {
  readonly #replica: RenewingReplica;
  readonly #clock: Clock;
  readonly #call: RawStreamCall;
  readonly #onClosed: () => void;
  readonly #callers: CallerSource;
  #caller: StreamCaller | undefined;
  readonly #header: HeaderEncoder;
  readonly #writer: ReplyWriter;
  readonly #reader: FieldReader;
  readonly #quota: TurnQuota;
  #awaitsTurn = false;
  #ended = false;
  readonly #waiting: Renewal[] = [];
  #isHalfClosed = false;
  #full = false;

  constructor(
    replica: RenewingReplica,
    clock: Clock,
    call: RawStreamCall,
    shared: KeepAliveShared,
    onClosed: () => void,
  ) {
    this.#replica = replica;
    this.#clock = clock;
    this.#call = call;
    this.#onClosed = onClosed;
    this.#callers = shared.callers;
    this.#header = shared.header;
    this.#writer = shared.writer;
    this.#reader = shared.reader;
    this.#quota = shared.quota;
  }

  onMessage(message: Buffer, start: number, end: number): void {
    const id = this.#readId(message, start, end);
    if (this.#replica.auth.enabled) this.#checkPermitted(id);
    // Read the header before renewing. The client must not see a revision at which the lease may
    // already have been revoked.
    const revision = this.#replica.store.currentRevision;
    const term = this.#replica.raftTerm;
    // Only the member of a single-member cluster knows without asking that it is still the leader.
    const ttl =
      this.#waiting.length === 0 && this.#replica.canReadNow()
        ? this.#replica.lessor.renew(id, this.#clock.now())
        : RenewResult.notPrimary;
    if (ttl > 0) this.#reply(id, ttl, revision, term);
    else if (ttl === RenewResult.notFound) this.#reply(id, 0, revision, term);
    else this.#renewLater({ id, revision, term, ttl: undefined });
    if (!this.#quota.take(1)) this.#awaitTurn();
  }

  onHalfClose(): void {
    this.#isHalfClosed = true;
    this.#answer();
  }

  onCancel(): void {
    this.#ended = true;
    this.#onClosed();
  }

  onDrain(): void {
    this.#full = false;
    this.#resume();
  }

  /** Ends the stream because the member is stopping. */
  endStopped(): void {
    this.#end(EtcdErrors.stopped.code, EtcdErrors.stopped.message);
  }

  #end(code: StatusCode, message: string): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#onClosed();
    this.#call.end(code, message);
  }

  /**
   * Throws unless the user may write every key of the lease. Otherwise a user could keep other
   * users' keys alive.
   */
  #checkPermitted(id: bigint): void {
    const { auth, lessor } = this.#replica;
    this.#caller ??= this.#callers.stream(this.#call);
    const check = checkLease(auth, lessor, this.#caller.requireUser(), id);
    const refusal = isUnfinished(check) ? runSteps(check) : check;
    if (refusal) throw toStatusError(refusal);
  }

  #readId(message: Buffer, start: number, end: number): bigint {
    const reader = this.#reader.reset(message, start, end);
    let id = 0n;
    while (reader.next()) {
      if (reader.field === 1) id = reader.int64Big();
    }
    return id;
  }

  #renewLater(renewal: Renewal): void {
    this.#waiting.push(renewal);
    if (!this.#hasCapacity) this.#call.pause();
    const settle = (ttl: number) => {
      renewal.ttl = ttl;
      this.#answer();
    };
    this.#replica.leaseCalls.renew(renewal.id).then(settle, (error: unknown) => {
      if (!(error instanceof StatusError)) this.#end(Status.INTERNAL, "internal error");
      else if (error.code === EtcdErrors.leaseNotFound.code) settle(0);
      else this.#end(error.code, error.message);
    });
  }

  #awaitTurn(): void {
    this.#awaitsTurn = true;
    this.#call.pause();
    this.#quota.later(() => {
      this.#awaitsTurn = false;
      this.#resume();
    });
  }

  #answer(): void {
    if (this.#ended) return;
    const waiting = this.#waiting;
    for (let first = waiting[0]; first?.ttl !== undefined; first = waiting[0]) {
      waiting.shift();
      this.#reply(first.id, first.ttl, first.revision, first.term);
    }
    if (this.#isHalfClosed && waiting.length === 0) this.#end(Status.OK, "");
    else this.#resume();
  }

  #reply(id: bigint, ttl: number, revision: number, term: number): void {
    const writer = this.#writer;
    const size = this.#header.size(revision, term) + 1 + varintSizeBig(id) + numberFieldSize(ttl);
    writer.begin(size);
    this.#header.write(writer, revision, term);
    if (id !== 0n) {
      writer.byte(0x10);
      writer.varintBig(id);
    }
    if (ttl !== 0) {
      writer.byte(0x18);
      writer.varint(ttl);
    }
    if (this.#call.write(writer.buffer, writer.start, writer.end)) return;
    this.#full = true;
    this.#call.pause();
  }

  #resume(): void {
    if (!this.#full && !this.#awaitsTurn && this.#hasCapacity) this.#call.resume();
  }

  get #hasCapacity(): boolean {
    const max = this.#replica.lessor.isPrimary ? maxWaitingAtLeader : maxWaitingElsewhere;
    return this.#waiting.length < max;
  }
}
