// The fast path for the native protocol's Set and Get, shared by all connections of a member. Set
// and Get use the same field numbers as PutRequest and RangeRequest, so a Set's bytes are proposed
// without re-encoding.

import { Status, StatusError } from "../../../base/status.ts";
import type { NativeCall } from "../../../rpc/native/native-call.ts";
import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";
import { PutView, RangeView } from "../../../wire/kv-requests.ts";
import { type Call, type CallerSource, refuseStale } from "../../api/auth/callers.ts";
import { checkPut } from "../../api/kv/txn-check.ts";
import type { LimitsGuard } from "../../api/limits/limits-guard.ts";
import { CommandField } from "../../member/apply/command-field.ts";
import type { Replica } from "../../member/replica/replica.ts";

export interface NativeKvDependencies {
  readonly replica: Replica;
  readonly callers: CallerSource;
  /** Rate limits and quotas, if a limits file is configured. */
  readonly limits: Pick<LimitsGuard, "check"> | undefined;
}

/** The part of a connection's session that NativeKv uses. */
export interface KvSession {
  /** The connection's credentials. */
  readonly caller: Call;
  /** True if the client has so many unread bytes that further Gets are rejected. */
  readonly isFull: boolean;
  /** Counts a call against the in-flight limits. Returns an error if a limit is exceeded. */
  enter(call: NativeCall): EtcdError | undefined;
  /**
   * Called when a Get's ReadIndex round has completed. The session calls `answer` once its output
   * has room.
   */
  onReadable(call: NativeCall): void;
}

const tooMuchUnread = "portal: too many bytes of earlier replies have not been read";

export class NativeKv {
  readonly #dependencies: NativeKvDependencies;
  readonly #replica: Replica;
  readonly #put = new PutView();
  readonly #range = new RangeView();

  constructor(dependencies: NativeKvDependencies) {
    this.#dependencies = dependencies;
    this.#replica = dependencies.replica;
  }

  get readsLocally(): boolean {
    return this.#replica.canReadNow();
  }

  set(call: NativeCall, session: KvSession): void {
    const error =
      this.#checkSet(call) ?? this.#checkLimits(call, session, true) ?? session.enter(call);
    if (error !== undefined) {
      call.fail(error.code, error.message);
      return;
    }
    const principal = this.#dependencies.callers.of(session.caller);
    call.peer = session.caller.peer;
    this.#replica.propose(CommandField.put, call, call.source, call.start, call.end, principal);
  }

  get(call: NativeCall, session: KvSession): void {
    const replica = this.#replica;
    replica.metrics.ranges.value += 1;
    const isSerializable =
      !call.isPlain && this.#range.read(call.source, call.start, call.end).serializable;
    const error = this.#checkGet(call, isSerializable) ?? this.#checkLimits(call, session, false);
    if (error !== undefined) {
      call.fail(error.code, error.message);
      return;
    }
    const { prefetcher } = replica.store;
    const load = prefetcher.isCold
      ? prefetcher.loadForGet(call.source.latin1Slice(call.keyStart, call.keyEnd))
      : undefined;
    if (!load && (isSerializable || replica.canReadNow())) {
      this.#serve(call, session);
      return;
    }
    const tooMany = session.enter(call);
    if (tooMany !== undefined) call.fail(tooMany.code, tooMany.message);
    else if (load) this.#waitForLoad(new WaitingGet(call, session), load, isSerializable);
    else replica.readIndex(new WaitingGet(call, session));
  }

  #waitForLoad(get: WaitingGet, load: Promise<unknown>, isSerializable: boolean): void {
    void load.then(() => {
      // `readIndex` also answers at once if it can, and fails the call if the member has stopped.
      if (isSerializable && !this.#replica.isStopped) get.onReadable();
      else this.#replica.readIndex(get);
    });
  }

  /** Answers a Get that was passed to `onReadable`. */
  answer(call: NativeCall, session: KvSession): void {
    try {
      this.#serve(call, session);
    } catch (error) {
      if (!(error instanceof StatusError)) throw error;
      call.fail(error.code, error.message);
    }
  }

  #checkSet(call: NativeCall): EtcdError | undefined {
    if (this.#replica.isLearner) return EtcdErrors.notSupportedForLearner;
    if (call.isPlain) return call.keyEnd > call.keyStart ? undefined : EtcdErrors.emptyKey;
    const put = this.#put.read(call.source, call.start, call.end);
    return checkPut(
      put.keyEnd - put.keyStart,
      put.valueEnd - put.valueStart,
      put.lease,
      put.ignoreValue,
      put.ignoreLease,
    );
  }

  #checkGet(call: NativeCall, isSerializable: boolean): EtcdError | undefined {
    if (call.keyEnd === call.keyStart) return EtcdErrors.emptyKey;
    const isRefused = !isSerializable && this.#replica.isLearner;
    return isRefused ? EtcdErrors.notSupportedForLearner : undefined;
  }

  #checkLimits(call: NativeCall, { caller }: KvSession, isWrite: boolean): EtcdError | undefined {
    const { limits } = this.#dependencies;
    if (limits === undefined) return undefined;
    const key = call.source.latin1Slice(call.keyStart, call.keyEnd);
    return limits.check(caller, [{ isWrite, key, end: "" }]);
  }

  #serve(call: NativeCall, { caller, isFull }: KvSession): void {
    if (isFull) {
      call.fail(Status.RESOURCE_EXHAUSTED, tooMuchUnread);
      return;
    }
    const { store, auth } = this.#replica;
    const key = call.source.latin1Slice(call.keyStart, call.keyEnd);
    if (auth.enabled) {
      const principal = this.#dependencies.callers.of(caller);
      const error = auth.checkRangeText(principal, key) ?? refuseStale(auth, principal);
      if (error !== undefined) {
        call.fail(error.code, error.message);
        return;
      }
    }
    call.replyValue(store.getCurrentText(key), store.currentRevision);
  }
}

/**
 * A Get that is waiting for its ReadIndex round. It is answered even if its client has
 * disconnected, because answering releases it from the in-flight limits.
 */
class WaitingGet {
  readonly call: NativeCall;
  readonly session: KvSession;

  constructor(call: NativeCall, session: KvSession) {
    this.call = call;
    this.session = session;
  }

  get headers(): readonly string[] {
    return this.call.headers;
  }

  onReadable(): void {
    this.session.onReadable(this.call);
  }

  fail(...answer: Parameters<NativeCall["fail"]>): void {
    this.call.fail(...answer);
  }
}
