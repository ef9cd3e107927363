// Registers an agent's name in the store. The agent resumes the lease of an earlier process in the
// same data directory if it can, and otherwise takes a new lease. In the second case its slots may
// have been reassigned, so it first kills the processes that were left running.

import { hasReason } from "../../../client/index.ts";
import { delay } from "../../../io/time/delay.ts";
import { keys } from "../../shared/model/keys.ts";
import {
  type AccessRecord,
  type AgentRecord,
  accessRecordSchema,
  agentRecordSchema,
} from "../../shared/model/records.ts";
import { recordOf } from "../../shared/store/record.ts";
import type { Entry, Store, StoreDependencies, StoreLease } from "../../shared/store/store.ts";
import type { AgentDirectory } from "../directory/agent-directory.ts";
import { accessChange } from "./access-view.ts";
import type { Guard } from "./lease-watchdog.ts";
import type { LocalMember, LocalMemberFinder } from "./local-member.ts";

export interface RegistrationOptions {
  readonly name: string;
  readonly leaseTtlMs: number;
  /** See `AgentOptions.user`. */
  readonly user?: string | undefined;
}

export interface RegistrationDependencies extends StoreDependencies {
  readonly folder: AgentDirectory;
  readonly guard: Guard;
  readonly localMember?: LocalMemberFinder;
  readonly record: () => AgentRecord;
  /** Kills the processes that must not outlive the lease, and resolves when they are dead. */
  readonly killOrphans: () => Promise<void>;
  readonly signal: AbortSignal;
}

export interface Registration {
  readonly lease: StoreLease;
  /**
   * Create revision of the agent's record. The agent owns its orders as long as that record exists.
   */
  readonly createRevision: number;
  /**
   * True if the previous lease was resumed, which means that the agent owned its slots throughout.
   */
  readonly isResumed: boolean;
  /** The member whose term is in the access record. */
  readonly member?: LocalMember | undefined;
}

/** Another live agent is registered under the same name. */
export class NameTakenError extends Error {
  override readonly name = "NameTakenError";
}

const pollMs = 500;
/**
 * A record that is unchanged for this long belongs to a dead agent. A live agent rewrites it every
 * 10 s (see machine-report.ts).
 */
const staleRecordMs = 25_000;

/**
 * Registers the agent. Rejects with a NameTakenError, or with the store's error, after which the
 * caller should retry.
 */
export async function register(
  options: RegistrationOptions,
  dependencies: RegistrationDependencies,
): Promise<Registration> {
  // The term must be read before the lease is renewed. See lease-watchdog.ts.
  const member = await dependencies.localMember?.find();
  const { name, leaseTtlMs, user = "" } = options;
  const access = { user, leaseTtlMs, memberTerm: member?.term };
  const registration =
    (await resume(name, access, dependencies)) ??
    (await registerWithNewLease(name, access, dependencies));
  return { member, ...registration };
}

async function resume(
  name: string,
  access: AccessRecord,
  { store, folder, record, killOrphans }: RegistrationDependencies,
): Promise<Registration | undefined> {
  const saved = await folder.readLease();
  // No process survives a reboot, so there is nothing to keep. The directory may also be a copy,
  // whose lease another agent holds.
  if (saved === undefined || !saved.isOfThisBoot) return undefined;
  const lease = await store.resumeLease(saved.id);
  if (lease === undefined) return undefined;
  try {
    const entry = saved.agent === name ? await readAgent(name, store) : undefined;
    if (entry !== undefined && identityOf(entry) === folder.identity) {
      const { createRevision } = entry;
      const value = JSON.stringify(record());
      const change = { put: keys.agent(name), value, lease: lease.id };
      const commit = await store
        .commit(
          [{ key: change.put, createRevision }],
          [change, accessChange(name, { ...access, refusedAs: saved.refusedAs })],
        )
        .catch((error) => {
          if (!hasReason(error, "noSpace") || saved.refusedAs !== undefined) throw error;
        });
      // A full store must not stop the workers. It still has the previous records on this lease,
      // but the access record may lack the member's term.
      if (!commit) return { lease, createRevision, isResumed: true, member: undefined };
      if (commit.committed) {
        if (saved.refusedAs !== undefined) await folder.writeLease({ agent: name, id: lease.id });
        return { lease, createRevision, isResumed: true };
      }
    }
    // The record is gone, or the agent has a new name. Kill the old processes before the lease
    // ends, because their slots are then reassigned.
    await killOrphans();
  } catch (error) {
    lease.release();
    throw error;
  }
  // If the name differs, this directory may be a copy of a live agent's. That agent's lease must
  // not be revoked.
  if (saved.agent === name) await lease.revoke();
  else lease.release();
  return undefined;
}

async function registerWithNewLease(
  name: string,
  access: AccessRecord & { readonly leaseTtlMs: number },
  dependencies: RegistrationDependencies,
): Promise<Registration> {
  const { store, folder, guard, record, killOrphans } = dependencies;
  const saved = await folder.readLease();
  const isSameAgent = saved?.agent === name && saved.isOfThisBoot;
  const refusedAs = isSameAgent ? saved.refusedAs : undefined;
  // After a rejection or an outage, the agent may have kept its claims. Its orders decide which
  // processes stay, once it has registered.
  const mayHaveClaims = refusedAs !== undefined || (isSameAgent && (await guard.coversOutage?.()));
  if (!mayHaveClaims) await killOrphans();
  await untilNameIsFree(name, access, dependencies);
  const lease = await store.grantLease(access.leaseTtlMs);
  try {
    // Save the lease before registering, so that the next agent finds it after a crash.
    await folder.writeLease({ agent: name, id: lease.id, refusedAs });
    const key = keys.agent(name);
    const change = { put: key, value: JSON.stringify(record()), lease: lease.id };
    const { committed, revision } = await store.commit(
      [{ missing: key }],
      [change, accessChange(name, { ...access, refusedAs })],
    );
    if (committed) {
      if (refusedAs !== undefined) await folder.writeLease({ agent: name, id: lease.id });
      return { lease, createRevision: revision, isResumed: false };
    }
  } catch (error) {
    // The commit may have succeeded. The next attempt finds out through the saved lease.
    lease.release();
    throw error;
  }
  await lease.revoke();
  throw new NameTakenError(nameTakenMessage(name, await readAgent(name, store)));
}

/**
 * Waits until no record holds the name. An unchanging record may belong to a dead agent whose lease
 * has not expired yet. The record of this agent's predecessor is deleted immediately.
 */
async function untilNameIsFree(
  name: string,
  access: AccessRecord,
  dependencies: RegistrationDependencies,
): Promise<void> {
  const { store, clock, log, folder, signal } = dependencies;
  const first = await readAgent(name, store);
  if (first === undefined) return;
  const { key, modRevision } = first;
  const remove = () => store.commit([{ key, modRevision }], [{ delete: key }]);
  const isOurs = identityOf(first) === folder.identity;
  if (isOurs && (await isOfPredecessor(name, access, dependencies))) {
    await remove();
    return;
  }
  const host = recordOf(agentRecordSchema, first)?.host ?? "an unknown host";
  const owner = isOurs ? "this agent" : "another agent";
  log.warn(
    `${owner} is still registered as ${name} on ${host}: waiting to see whether it is alive`,
  );
  const giveUpAtMs = clock.now() + staleRecordMs;
  while (!signal.aborted) {
    await delay(clock, pollMs);
    const entry = await readAgent(name, store);
    if (entry === undefined) return;
    const isUnchanged = entry.modRevision === modRevision;
    if (isUnchanged && clock.now() <= giveUpAtMs) continue;
    if (isUnchanged && isOurs) {
      await remove();
      return;
    }
    const copy = isOurs ? ". This data directory is a copy of that agent's: remove the copy" : "";
    throw new NameTakenError(nameTakenMessage(name, entry) + copy);
  }
}

/**
 * Whether a record with this directory's identity was written from this very directory, whose lock
 * this process holds, instead of from a copy. A new boot ID can mean a reboot or a cloned machine.
 * Only one machine can have the only voter, however, so two agents beside it share their machine.
 */
async function isOfPredecessor(
  name: string,
  access: AccessRecord,
  { store, folder }: RegistrationDependencies,
): Promise<boolean> {
  const saved = await folder.readLease();
  if (saved?.isOfThisBoot) return true;
  if (saved?.isOfOtherPath || access.memberTerm === undefined) return false;
  const [entry] = (await store.readKeys([keys.access(name)])).entries;
  return (entry && recordOf(accessRecordSchema, entry))?.memberTerm !== undefined;
}

async function readAgent(name: string, store: Store): Promise<Entry | undefined> {
  return (await store.readKeys([keys.agent(name)])).entries[0];
}

function identityOf(entry: Entry): string | undefined {
  return recordOf(agentRecordSchema, entry)?.identity;
}

function nameTakenMessage(name: string, entry: Entry | undefined): string {
  const record = entry && recordOf(agentRecordSchema, entry);
  const where = record
    ? ` on ${record.host}, since ${new Date(record.startedAt).toISOString()}`
    : "";
  return (
    `Cannot register as ${name}: another agent with that name is running${where}. ` +
    "Choose another --name, or stop that agent first"
  );
}
