// Decides under a CORRUPT alarm whether this member is the one that differs, and ends the alarm after
// its repair. The alarm cannot tell, because the periodic check compares with the leader instead of
// the majority. It does freeze the keys, so members that have applied it must have equal hashes.
//
// Only fresh hashes at the frozen revision count, never those that compactions have cached. An alarm
// that they disprove is ended. It does not record its origin, so this includes the alarms of earlier
// releases, of etcd members and of operators.

import { delay } from "../../../../io/time/delay.ts";
import { AlarmRequest } from "../../../../wire/generated/rpc.ts";
import type { KeyValueHash } from "../../../mvcc/hash/history-hash.ts";
import { noPeerClient } from "../../../peer/no-peers.ts";
import { peerTimeoutMs } from "../../../peer/peer-answers.ts";
import { firstReply } from "../../../peer/peer-client.ts";
import { AlarmType } from "../../apply/alarm-set.ts";
import { CommandField } from "../../apply/command-field.ts";
import {
  DataInconsistencyError,
  minHashedBytesPerMs,
} from "../../maintenance/corruption-checks.ts";
import { agreeingMajority } from "../../maintenance/corruption-rules.ts";
import { hashKvIncrementally } from "../../maintenance/incremental-hash.ts";
import type { MemberDependencies, MemberOptions } from "../../replica/member-options.ts";
import type { MemberReplica } from "../../replica/member-replica.ts";
import { DonorSearch } from "../../state-transfer/donor-search.ts";
import type { RepairRecord } from "../repair-record.ts";

export interface HashArbiterDependencies extends MemberDependencies {
  readonly replica: MemberReplica;
  readonly record: RepairRecord;
  /** Aborts when the replica stops. */
  readonly signal: AbortSignal;
}

/** Each round hashes the whole history on every member, so the rounds back off. */
const minRetryMs = 200;
const maxRetryMs = 60_000;
const minHashTimeoutMs = 120_000;

export class HashArbiter {
  readonly #options: MemberOptions;
  readonly #dependencies: HashArbiterDependencies;
  #isRunning = false;

  constructor(options: MemberOptions, dependencies: HashArbiterDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
  }

  /** Compares hashes for as long as an alarm is active, unless that is in progress. Never rejects. */
  async run(): Promise<void> {
    const { clock, replica, record, signal, logger } = this.#dependencies;
    if (this.#isRunning) return;
    this.#isRunning = true;
    for (
      let waitMs = minRetryMs;
      accusedBy(replica).length > 0 || record.facts.endsAlarm;
      waitMs *= 2
    ) {
      await delay(clock, Math.min(waitMs, maxRetryMs), signal);
      if (signal.aborted) return;
      await this.#round().catch((error: unknown) => {
        if (!signal.aborted)
          logger?.named("repair/hash").info("cannot compare hashes yet", { error });
      });
    }
    replica.donor.verifiedRevision = undefined;
    this.#isRunning = false;
  }

  async #round(): Promise<void> {
    const { replica, record, signal, logger } = this.#dependencies;
    const { store, memberId } = replica;
    await replica.readIndexAsync();
    if (accusedBy(replica).length === 0) return record.update({ endsAlarm: false });
    const own = await hashKvIncrementally(store, 0, signal);
    if ("error" in own) return;
    // The checks use the stored digests, so a wrong digest needs a repair too, or the alarm would return.
    const digested = await hashKvIncrementally(store, 0, signal, "digests");
    const isSound = "hash" in digested && digested.hash === own.hash;
    const hashes = await this.#hashes(isSound ? own : { ...own, hash: -1 });
    const majority = agreeingMajority(replica.members(), hashes);
    await replica.readIndexAsync();
    const isFrozen = store.currentRevision === own.revision && accusedBy(replica).length > 0;
    if (!isFrozen) return;
    replica.donor.verifiedRevision = majority.includes(memberId) ? own.revision : undefined;
    if (majority.length === 0)
      logger
        ?.named("repair/hash")
        .warn(
          "the CORRUPT alarm stays, because no majority of the voters reports one hash. Start every member, because the alarm may name a correct one",
        );
    else if (!majority.includes(memberId)) await this.#yieldTo(majority);
    // A member that differs needs the alarm until it has moved it to itself.
    else if (record.facts.endsAlarm || majority.length === hashes.size)
      await this.#acquit(majority);
  }

  /** Returns the current revision, compact revision and hash of each member that answers. */
  async #hashes(own: KeyValueHash): Promise<Map<bigint, string>> {
    const { replica, peerClient = noPeerClient } = this.#dependencies;
    const hashes = new Map([
      [replica.memberId, [own.revision, own.compactRevision, own.hash].join()],
    ]);
    const hashTimeoutMs = minHashTimeoutMs + replica.store.size().totalBytes / minHashedBytesPerMs;
    const ask = async (id: bigint, url: string) => {
      // This is a linearizable read, also on etcd, so the peer has applied the alarm afterwards.
      await peerClient.downgradeEnabled(url, peerTimeoutMs(this.#options));
      const answer = await peerClient.hashKv(url, replica.clusterId, 0, hashTimeoutMs);
      hashes.set(id, [answer.currentRevision, answer.compactRevision, answer.hash].join());
    };
    const others = replica.members().filter(({ ID }) => ID !== replica.memberId);
    await Promise.allSettled(
      others.map(({ ID, peerURLs }) => firstReply(peerURLs, (url) => ask(ID, url))),
    );
    return hashes;
  }

  /** Moves the alarm to this member and starts its repair, if the majority can send a database. */
  async #yieldTo(majority: readonly bigint[]): Promise<void> {
    const { replica, signal, logger } = this.#dependencies;
    const { memberId, clusterId, membership } = replica;
    const request = { memberId, clusterId, committed: { index: 0, term: 0 } };
    const answers = await new DonorSearch(
      this.#options,
      this.#dependencies,
      request,
      membership,
    ).probe(signal);
    if (answers.every(({ id, isUnsupported }) => isUnsupported || !majority.includes(id))) {
      const text =
        "cannot repair this member's data, because the majority runs etcd or an earlier release of Portal; empty its data directory and start it with --rejoin";
      return logger?.named("repair/hash").error(text);
    }
    await this.#setAlarm(memberId, true);
    await this.#acquit(majority);
    replica.fail(new DataInconsistencyError(memberId, majority));
  }

  /** Ends the alarms of the members in `majority`. Any other alarm needs all that have ever started. */
  async #acquit(majority: readonly bigint[]): Promise<void> {
    const { replica, logger } = this.#dependencies;
    const isUnanimous = replica.members().every(({ ID, name }) => majority.includes(ID) || !name);
    for (const id of accusedBy(replica).filter((id) => isUnanimous || majority.includes(id))) {
      await this.#setAlarm(id, false);
      const text = "ended a CORRUPT alarm, because fresh hashes agree";
      logger?.named("repair/hash").warn(text, { "member-id": id.toString(16) });
    }
  }

  async #setAlarm(memberID: bigint, isActive: boolean): Promise<void> {
    const request = AlarmRequest.encode({
      action: isActive ? 1 : 2,
      memberID,
      alarm: AlarmType.corrupt,
    });
    await this.#dependencies.replica.proposeAsync(CommandField.alarm, request.finish());
  }
}

/** Returns the member ids in the CORRUPT alarms that `replica` has applied. */
export function accusedBy(replica: MemberReplica): bigint[] {
  return replica
    .alarms()
    .flatMap(({ type, memberId }) => (type === AlarmType.corrupt ? memberId : []));
}
