// One member of a consumer group. It watches the topic and the group's keys, and claims unowned
// messages. A dead member's messages become claimable when its lease expires.
//
// Members advance the group's acknowledgement floor (the key `at`) and delete the claims below it.
// A group therefore keeps only a few keys, however many messages it has handled.

import { randomBytes } from "node:crypto";
import { Backoff } from "../../../base/async/backoff.ts";
import { Wakeup } from "../../../base/async/wakeup.ts";
import { type Logger, silentLogger } from "../../../base/log/logger.ts";
import {
  ClientKeySource,
  compare,
  hasReason,
  type KeptKeys,
  type KeyChange,
  type KeyspaceClient,
  LiveView,
  op,
} from "../../../client/index.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { waitAtMost } from "../../../io/time/delay.ts";
import { ignoreClosed, isPermanent } from "../../store/store-errors.ts";
import type { StoredMessage, TakenMessage, TopicReader } from "../topics.ts";
import { type Claim, GroupClaims } from "./group-claims.ts";
import { type Candidate, decodeClaimState, GroupState } from "./group-state.ts";
import { type LogDependencies, messageOf } from "./log-reader.ts";
import { type GroupKeys, revisionText, type TopicKeys } from "./topic-keys.ts";

export interface GroupDependencies extends LogDependencies {
  /** Keeps the member keys alive on a lease. */
  readonly kept: KeptKeys;
}

/** How often an idle reader checks whether its client has been closed. */
const closedCheckMs = 1_000;
/**
 * Maximum number of messages claimed at once. The batch grows while claims are less than `fastMs`
 * apart.
 */
const maxBatch = 16;
const fastMs = 100;
/**
 * The acknowledgement floor advances after this many settled messages, or after `advanceDelayMs`.
 */
const advanceAfterMessages = 100;
const advanceDelayMs = 1_000;
/** Maximum number of claim keys that one transaction deletes. */
const maxDeletedClaims = 1_000;
/** Maximum time that closing waits for an unresponsive store. */
export const leaveTimeoutMs = 2_000;

export class GroupReader implements TopicReader {
  readonly #topic: TopicKeys;
  readonly #keys: GroupKeys;
  readonly #group: string;
  readonly #id: string;
  readonly #client: KeyspaceClient;
  readonly #kept: KeptKeys;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #claims: GroupClaims;
  #state: GroupState;
  #views: readonly LiveView[];
  /** The revision of each view at the last check, used to detect a rollback of the store. */
  #viewRevisions: readonly number[] = [];
  #isRolledBack = false;
  readonly #backoff = new Backoff({ initialMs: 20, maxMs: 5_000, jitter: "half" });
  /** Messages that are claimed but not yet returned by `take`. */
  readonly #ready: { readonly message: StoredMessage; readonly claim: Claim }[] = [];
  #batch = 1;
  #claimedAtMs = Number.NEGATIVE_INFINITY;
  readonly #wakeup = new Wakeup();
  #settled = 0;
  #advanceTimer: Timer | undefined;

  private constructor(
    membership: {
      readonly topic: TopicKeys;
      readonly group: string;
      readonly id: string;
      readonly at: number;
    },
    { client, kept, clock, log = silentLogger }: GroupDependencies,
  ) {
    this.#topic = membership.topic;
    this.#group = membership.group;
    this.#keys = membership.topic.group(membership.group);
    this.#id = membership.id;
    this.#client = client;
    this.#kept = kept;
    this.#clock = clock;
    this.#log = log.named("events", { group: membership.group });
    this.#claims = new GroupClaims(this.#keys, this.#id, client);
    this.#state = new GroupState(membership.group, this.#id, membership.at);
    this.#views = this.#follow();
  }

  /** Joins a group. If the group is new, `start` supplies the revision after which it begins. */
  static async open(
    topic: TopicKeys,
    group: string,
    start: () => Promise<number>,
    dependencies: GroupDependencies,
  ): Promise<GroupReader> {
    const { client, kept, clock } = dependencies;
    const id = randomBytes(8).toString("hex");
    const keys = topic.group(group);
    let reader: GroupReader | undefined;
    try {
      const at = await joinGroup(client, kept, keys, id, start);
      reader = new GroupReader({ topic, group, id, at }, dependencies);
      await Promise.all(reader.#views.map((view) => view.ready));
      return reader;
    } catch (error) {
      // Report the original error, not a failure to clean up.
      const left =
        reader?.close() ?? waitAtMost(clock, leaveTimeoutMs, kept.delete(keys.member(id)));
      await left.catch(() => undefined);
      throw error;
    }
  }

  async take(signal: AbortSignal): Promise<TakenMessage> {
    for (;;) {
      signal.throwIfAborted();
      this.#detectRollback();
      if (this.#isRolledBack) await this.#resetAfterRollback();
      const ready = this.#ready.shift();
      if (ready) return this.#taken(ready.message, ready.claim);
      const next = this.#state.next(this.#clock.now(), this.#batchSize());
      if ("waitMs" in next) {
        await this.#waitForChange(Math.min(next.waitMs, closedCheckMs), signal);
        const failure = this.#views.find(({ failure }) => hasReason(failure, "closed"))?.failure;
        if (failure !== undefined) throw failure;
        continue;
      }
      try {
        await this.#claim(next.candidates, signal);
      } catch (error) {
        if (isPermanent(error)) throw error;
        this.#log.warn("cannot claim a message, trying again", { error });
        await this.#waitForChange(this.#backoff.nextDelayMs(), signal);
      }
    }
  }

  async close(): Promise<void> {
    this.#advanceTimer?.cancel();
    // These messages were never delivered, so release them without counting an attempt.
    const unseen = this.#ready.splice(0).map(({ claim }) => claim);
    await Promise.allSettled(
      unseen.map((claim) => this.#settle({ ...claim, attempt: claim.attempt - 1 }, false)),
    );
    // Deleting the member key releases all of this member's claims.
    const left = ignoreClosed(this.#kept.delete(this.#keys.member(this.#id))).catch(
      (error: unknown) =>
        this.#log.warn("cannot leave the group; the membership will expire with its lease", {
          error,
        }),
    );
    await Promise.all([
      waitAtMost(this.#clock, leaveTimeoutMs, left),
      ...this.#views.map((view) => view.close()),
    ]);
  }

  #follow(): LiveView[] {
    const onChange = (changes: readonly KeyChange[]) => this.#changed(changes);
    const follow = (prefix: string, keysOnly: boolean) => {
      const store = new ClientKeySource(this.#client, { keysOnly });
      return new LiveView(
        { prefixes: [prefix], onChange },
        { store, clock: this.#clock, log: this.#log },
      );
    };
    return [follow(this.#keys.prefix, false), follow(this.#topic.log, true)];
  }

  #detectRollback(): void {
    const reached = this.#views.map(({ revision }) => revision);
    this.#isRolledBack ||= reached.some((revision, i) => revision < (this.#viewRevisions[i] ?? 0));
    this.#isRolledBack ||= this.#views.some((view) => view.wasRolledBack);
    this.#viewRevisions = reached;
  }

  /**
   * Rebuilds the local state after a rollback of the store, because known revisions now refer to
   * different messages.
   */
  async #resetAfterRollback(): Promise<void> {
    this.#log.error("the store was rolled back: the group resumes from its stored position");
    const at = await joinGroup(this.#client, this.#kept, this.#keys, this.#id, async () => 0);
    await Promise.all(this.#views.map((view) => view.close()));
    this.#state = new GroupState(this.#group, this.#id, at);
    this.#views = this.#follow();
    this.#viewRevisions = [];
    this.#isRolledBack = false;
  }

  /**
   * Starts at one and doubles while the consumer keeps up. Batches stay small because other members
   * cannot take claimed messages.
   */
  #batchSize(): number {
    const isFast = this.#clock.now() - this.#claimedAtMs < fastMs;
    return isFast ? Math.min(maxBatch, this.#batch * 2) : 1;
  }

  async #claim(candidates: readonly Candidate[], signal: AbortSignal): Promise<void> {
    let hasProgress = false;
    for (const { candidate, claim, kv, state, ackFloor } of await this.#claims.claim(candidates)) {
      const { revision, key } = candidate;
      if (claim) this.#state.hold(revision);
      else if (ackFloor === undefined) await this.#recreateGroup();
      else if (ackFloor > this.#state.ackFloor) this.#state.advanceAckFloor(ackFloor);
      hasProgress ||=
        state?.modRevision !== candidate.state?.modRevision || (ackFloor ?? 0) >= revision;
      if (state) this.#state.updateClaim(revision, state);
      if (claim === undefined) continue;
      const message = kv && messageOf(this.#topic, kv, this.#group);
      if (message) this.#ready.push({ message, claim });
      else {
        this.#log.warn("skipping a key of the topic that is not a valid message", { key });
        await this.#settle(claim, true);
      }
    }
    this.#batch = candidates.length;
    this.#claimedAtMs = this.#clock.now();
    if (hasProgress) this.#backoff.reset();
    // Either the views are lagging, or this member lost its lease and its key is being recreated.
    else await this.#waitForChange(this.#backoff.nextDelayMs(), signal);
  }

  /** Recreates the group's keys after they were deleted externally. */
  async #recreateGroup(): Promise<void> {
    const reached = Math.max(...this.#viewRevisions);
    const { revision } = await this.#client.kv.count(this.#keys.at);
    this.#isRolledBack ||= revision < reached;
    if (this.#isRolledBack) return;
    await joinGroup(
      this.#client,
      this.#kept,
      this.#keys,
      this.#id,
      async () => this.#state.ackFloor,
    );
  }

  #taken(message: StoredMessage, claim: Claim): TakenMessage {
    return {
      message,
      attempt: claim.attempt,
      settle: async () => {
        const isOurs = await this.#settle(claim, true);
        if (isOurs) this.#scheduleAdvance();
        return isOurs;
      },
      giveBack: async () => void (await this.#settle(claim, false)),
    };
  }

  async #settle(claim: Claim, isDone: boolean): Promise<boolean> {
    const { isOurs, state } = await this.#claims.settle(claim, isDone);
    this.#state.release(claim.revision);
    if (state) this.#state.updateClaim(claim.revision, state);
    return isOurs;
  }

  #scheduleAdvance(): void {
    if (++this.#settled >= advanceAfterMessages) void this.#advanceAckFloor();
    const later = () => void this.#advanceAckFloor();
    this.#advanceTimer ??= this.#clock.setTimer(advanceDelayMs, later, { unref: true });
  }

  async #advanceAckFloor(): Promise<void> {
    this.#advanceTimer?.cancel();
    this.#advanceTimer = undefined;
    this.#settled = 0;
    const from = this.#state.ackFloor;
    const to = this.#state.settledUpTo(maxDeletedClaims);
    if (to === from) return;
    try {
      const settled = { from: this.#keys.claims, to: `${this.#keys.claimOn(to)}\0` };
      const result = await this.#client
        .txn()
        .when(compare.value(this.#keys.at, "=", revisionText(from)))
        .do(op.put(this.#keys.at, revisionText(to)), op.delete(settled))
        .commit();
      if (result.succeeded) this.#state.advanceAckFloor(to);
    } catch (error) {
      this.#log.warn("cannot advance the group's position, trying again later", { error });
    }
  }

  #changed(changes: readonly KeyChange[]): void {
    const { at, claims, members } = this.#keys;
    this.#detectRollback();
    let membersChanged = false;
    for (const { type, entry } of changes) {
      const { key, modRevision } = entry;
      if (key.startsWith(this.#topic.log)) {
        if (type === "delete") this.#state.removed(key);
        else this.#state.added(key, entry.createRevision, this.#clock.now());
      } else if (key.startsWith(members)) membersChanged = true;
      else if (type === "delete") continue;
      else if (key === at) this.#state.advanceAckFloor(Number(Buffer.from(entry.value)));
      else if (key.startsWith(claims)) {
        const revision = Number(key.slice(claims.length));
        this.#updateClaim(revision, Buffer.from(entry.value).toString(), modRevision);
      }
    }
    if (membersChanged) this.#updateMembers();
    this.#wakeup.wake();
  }

  #updateMembers(): void {
    const { prefix, members } = this.#keys;
    const ids: string[] = [];
    for (const key of this.#views[0]?.under(prefix).keys() ?? []) {
      if (key.startsWith(members)) ids.push(key.slice(members.length));
    }
    this.#state.setMembers(ids);
  }

  #updateClaim(revision: number, text: string, modRevision: number): void {
    const state = decodeClaimState(text, modRevision);
    if (state) this.#state.updateClaim(revision, state);
  }

  /** Waits for a change, for at most `ms` or until `signal` aborts. */
  #waitForChange(ms: number, signal: AbortSignal): Promise<void> {
    return this.#wakeup.waitAtMost(this.#clock, ms, { signal, unref: true });
  }
}

/**
 * Writes the member's key, and returns the group's acknowledgement floor. For a new group, it
 * initializes the floor from `start`.
 */
async function joinGroup(
  client: KeyspaceClient,
  kept: KeptKeys,
  keys: GroupKeys,
  id: string,
  start: () => Promise<number>,
): Promise<number> {
  const member = keys.member(id);
  for (;;) {
    const found = await client.get(keys.at);
    const floor = found ? Number(found.text) : await start();
    await kept.put(member, "");
    if (found) return floor;
    const own = await client.get(member);
    if (!own) continue;
    // `forgetGroup` deletes the member's key too, so a late copy cannot bring the group back.
    const { succeeded } = await client
      .txn()
      .when(compare.missing(keys.at), compare.createRevision(member, "=", own.createRevision))
      .do(op.put(keys.at, revisionText(floor)))
      .commit({ repeatable: true });
    if (succeeded) return floor;
  }
}
