// Applies log entries to a store outside a member, without Raft and without clients.

import { runSteps } from "../../base/async/steps.ts";
import { systemClock as clock } from "../../io/time/clock.ts";
import { AuthStore } from "../../store/auth/auth-store.ts";
import type { Lessor } from "../../store/lease/lessor.ts";
import { isUnfinished, type Outcome } from "../../store/member/apply/outcome.ts";
import { MetaKey, StateMachine } from "../../store/member/apply/state-machine.ts";
import { confStateOf } from "../../store/member/membership/conf-state.ts";
import { Membership } from "../../store/member/membership/membership.ts";
import { MemberMetrics } from "../../store/member/metrics/member-metrics.ts";
import { openLessor } from "../../store/member/open-member.ts";
import type { Store } from "../../store/mvcc/store.ts";
import type { Entry } from "../../store/raft/types.ts";

const flushBytes = 16 * 1024 * 1024;
/** The server's defaults. They only set the shortest TTL of a replayed lease. */
const leaseOptions = { electionTimeoutMs: 1000, leaseCheckpointIntervalMs: 0 };

export class Replayer {
  readonly store: Store;
  readonly membership: Membership;
  readonly lessor: Lessor;
  readonly auth: AuthStore;
  readonly #stateMachine: StateMachine;

  constructor(store: Store, memberId = 0n) {
    this.store = store;
    this.membership = new Membership(store.getMeta(MetaKey.members));
    this.lessor = openLessor(leaseOptions, { clock }, { store, memberId });
    this.auth = AuthStore.open({ rows: store, tables: store.backend });
    const ids = { memberId, clusterId: 0n };
    this.#stateMachine = new StateMachine(ids, {
      store,
      lessor: this.lessor,
      auth: this.auth,
      membership: this.membership,
      metrics: new MemberMetrics(),
      now: () => clock.now(),
      changeVoters: () => confStateOf(this.membership.list()),
      onMembership: () => {},
    });
    // No client is waiting, so skip building replies. The reply to a large delete can take gigabytes.
    this.#stateMachine.isAwaited = () => false;
  }

  /** Whether the caller must flush the store to keep its memory bounded. */
  get needsFlush(): boolean {
    return this.store.isBacklogged || this.store.memtableBytes > flushBytes;
  }

  apply(entry: Entry): Outcome {
    const applying = this.#stateMachine.apply(entry, entry.term);
    return isUnfinished(applying) ? runSteps(applying) : applying;
  }
}
