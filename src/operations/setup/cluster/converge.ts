// Applies changes to a cluster's servers and members until none is left.
//
// Every step is chosen from a fresh roster, and no state is carried between steps. Any command on any
// server therefore completes what an interrupted one has begun. A lock in the store keeps two servers
// from acting on the same roster, which could add a fourth member or remove both of two voters.

import { OperationError } from "../../../base/operation-error.ts";
import { Status } from "../../../base/status.ts";
import { cleanUpQuietly, PortalError } from "../../../client/errors.ts";
import type { Lock } from "../../../client/recipes/lock.ts";
import { delay } from "../../../io/time/delay.ts";
import { serverKeys } from "../../../scheduler/shared/model/keys.ts";
import type { ServerRecord } from "../../../scheduler/shared/store/server-records.ts";
import type { Step } from "../units.ts";
import { lostQuorumHint } from "./lost-quorum.ts";
import { nextMemberChange } from "./next-member-change.ts";
import { type ClusterAccess, type Roster, readRoster } from "./roster.ts";

export interface ConvergeAccess extends ClusterAccess {
  /** Receives the text of each step before it is first tried. */
  report(text: string): void;
}

/** The lock's holder may be waiting for its new member to receive the store's data. */
const lockOptions = { ttlMs: 15_000, timeoutMs: 300_000 };
/** This covers an election. */
const readTimeoutMs = 15_000;
/** The store refuses a change until its members have been connected for five seconds. */
const stepTimeoutMs = 60_000;
const pollMs = 500;

/**
 * Returns the final roster, or simply the current one if there is no `nextStep`. Rejects with an
 * OperationError if the store keeps failing.
 */
export async function converge(
  access: ConvergeAccess,
  nextStep?: (roster: Roster) => Step | undefined,
): Promise<Roster> {
  const { client, clock } = access;
  let lock: Lock | undefined;
  let attempt = { text: "Read the members of the store", deadline: clock.now() + readTimeoutMs };
  try {
    for (;;) {
      try {
        const roster = await readRoster(access);
        const step = nextStep?.(roster);
        if (!step) return roster;
        if (!lock?.held) {
          lock = await client.lock(serverKeys.lock, lockOptions);
          continue;
        }
        if (step.text !== attempt.text) {
          attempt = { text: step.text, deadline: clock.now() + stepTimeoutMs };
          access.report(step.text);
        }
        await step.apply();
        // A step may take longer than its deadline, and the next read must still be retried.
        attempt.deadline = clock.now() + stepTimeoutMs;
      } catch (error) {
        if (!(error instanceof PortalError)) throw error;
        if (clock.now() > attempt.deadline) throw stuck(attempt.text, error.message);
      }
      await delay(clock, pollMs);
    }
  } finally {
    await cleanUpQuietly(async () => lock?.unlock());
  }
}

/** Returns the step that promotes or removes a member, if one is due. */
export function memberStep(
  { client }: ClusterAccess,
  roster: Roster,
  joiningId?: string,
): Step | undefined {
  const change = nextMemberChange(roster, joiningId);
  if (change === undefined || change.kind === "add") return undefined;
  const { id } = change.member;
  const find = (wanted: bigint) => roster.members.find((member) => member.id === wanted);
  const step = (verb: string, apply: Step["apply"]) => ({
    text: `${verb} the member of ${find(id)?.server?.name}`,
    apply,
  });
  if (change.kind === "promote") return step("Promote", () => client.cluster.memberPromote(id));
  if (change.kind === "remove") return step("Remove", () => client.cluster.memberRemove(id));
  if (change.kind === "keep") {
    const refusal = new PortalError(Status.UNAVAILABLE, "too few other members are running");
    return step("Remove", () => Promise.reject(refusal));
  }
  return step("Pass the leadership to", async () => {
    await using leader = client.at(find(roster.leaderId)?.clientUrls ?? []);
    await leader.maintenance.moveLeader(id);
  });
}

export function putServer({ client }: ClusterAccess, record: ServerRecord): Promise<unknown> {
  const { id, name, address, publicAddress, isRemoved, lostAt } = record;
  const text = JSON.stringify({ id, name, address, publicAddress, isRemoved, lostAt });
  // `converge` repeats failed steps. Records are never deleted, so a compare-and-swap defeats the late
  // copy, which could otherwise bring back a removed server.
  return client.update(serverKeys.records + id, () => text);
}

function stuck(step: string, cause: string): OperationError {
  const action = step.replace(/^./, (letter) => letter.toLowerCase());
  return new OperationError(`Cannot ${action}: ${cause}`, lostQuorumHint);
}
