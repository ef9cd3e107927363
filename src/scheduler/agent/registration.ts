// How an agent gets its name in the store: by the lease that an earlier process of the same data folder has left, or
// anew. Anew means that others may have its work already, so what an earlier process has left running ends first.

import type { Logger } from "../../base/log/logger.ts";
import type { Clock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { keys } from "../model/keys.ts";
import { type AgentRecord, agentRecordSchema } from "../model/records.ts";
import { recordOf } from "../store/record.ts";
import type { Entry, Store, StoreLease } from "../store/store.ts";
import { accessChange } from "./access.ts";
import type { AgentFolder } from "./agent-folder.ts";

export interface RegistrationOptions {
  readonly name: string;
  readonly leaseTtlMs: number;
  /** See AgentOptions. */
  readonly user?: string | undefined;
}

export interface RegistrationDependencies {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
  readonly folder: AgentFolder;
  readonly record: () => AgentRecord;
  /** Kills what must not go on without a lease; resolves when it is dead. */
  readonly endLeftovers: () => Promise<void>;
  readonly signal: AbortSignal;
}

export interface Registration {
  readonly lease: StoreLease;
  /** Of the agent's record: while it stands, the agent's orders are its own. */
  readonly createRevision: number;
  /** The lease was taken up, and nobody else had a right to the agent's work meanwhile. */
  readonly isResumed: boolean;
}

/** Another agent, which lives, has the name. */
export class NameTakenError extends Error {
  override readonly name = "NameTakenError";
}

const lookAgainMs = 500;
/** A living agent writes its record more often than this (see machine-report.ts). */
const silentMs = 25_000;

/** Rejects with a NameTakenError, or as the store does when it can not be reached: try again then. */
export async function register(
  options: RegistrationOptions,
  dependencies: RegistrationDependencies,
): Promise<Registration> {
  return (await resume(options, dependencies)) ?? (await registerAnew(options, dependencies));
}

async function resume(
  { name, leaseTtlMs, user = "" }: RegistrationOptions,
  { store, folder, record, endLeftovers }: RegistrationDependencies,
): Promise<Registration | undefined> {
  const saved = await folder.readLease();
  // No process outlives its machine's end: there is nothing to keep then, and somebody else may hold the lease.
  if (saved === undefined || !saved.isOfThisBoot) return undefined;
  const lease = await store.resumeLease(saved.id);
  if (lease === undefined) return undefined;
  try {
    const entry = saved.agent === name ? await readAgent(name, store) : undefined;
    if (entry !== undefined && identityOf(entry) === folder.identity) {
      const { createRevision } = entry;
      const value = JSON.stringify(record());
      const change = { put: keys.agent(name), value, lease: lease.id };
      const { committed } = await store.commit(
        [{ key: change.put, createRevision }],
        [change, accessChange(name, { user, leaseTtlMs, refusedAs: saved.refusedAs })],
      );
      if (committed) {
        if (saved.refusedAs !== undefined) await folder.writeLease({ agent: name, id: lease.id });
        return { lease, createRevision, isResumed: true };
      }
    }
    // The record is gone, or this is to be another agent. What runs under the lease ends before it: with the lease others
    // get the work.
    await endLeftovers();
  } catch (error) {
    lease.release();
    throw error;
  }
  // Under another name this may be a copy of a folder whose agent lives: that one's lease is not ours to end.
  if (saved.agent === name) await lease.revoke();
  else lease.release();
  return undefined;
}

async function registerAnew(
  { name, leaseTtlMs, user = "" }: RegistrationOptions,
  dependencies: RegistrationDependencies,
): Promise<Registration> {
  const { store, folder, record, endLeftovers } = dependencies;
  const refusedAs = await refusedBefore(name, folder);
  // Whom the planner has left alone still has its claims: once it is registered, its orders say what may live.
  if (refusedAs === undefined) await endLeftovers();
  await untilFree(name, dependencies);
  const lease = await store.grantLease(leaseTtlMs);
  try {
    // First, so that whoever comes after a crash finds it.
    await folder.writeLease({ agent: name, id: lease.id, refusedAs });
    const key = keys.agent(name);
    const change = { put: key, value: JSON.stringify(record()), lease: lease.id };
    const { committed, revision } = await store.commit(
      [{ missing: key }],
      [change, accessChange(name, { user, leaseTtlMs, refusedAs })],
    );
    if (committed) {
      if (refusedAs !== undefined) await folder.writeLease({ agent: name, id: lease.id });
      return { lease, createRevision: revision, isResumed: false };
    }
  } catch (error) {
    // It may be registered: the next attempt finds out by the lease that is written down.
    lease.release();
    throw error;
  }
  await lease.revoke();
  throw new NameTakenError(takenText(name, await readAgent(name, store)));
}

/** As whom the last agent of this folder was refused, if what it has left running may live. */
async function refusedBefore(name: string, folder: AgentFolder): Promise<string | undefined> {
  const saved = await folder.readLease();
  return saved?.agent === name && saved.isOfThisBoot ? saved.refusedAs : undefined;
}

/**
 * Waits while the record of an agent is there that does not move: its lease may just not have run out yet. One that was
 * written from this folder since the machine started is removed at once: no other process can hold it.
 */
async function untilFree(name: string, dependencies: RegistrationDependencies): Promise<void> {
  const { store, clock, log, folder, signal } = dependencies;
  const first = await readAgent(name, store);
  if (first === undefined) return;
  const { key, modRevision } = first;
  const remove = () => store.commit([{ key, modRevision }], [{ delete: key }]);
  const isOurs = identityOf(first) === folder.identity;
  if (isOurs && (await folder.readLease())?.isOfThisBoot === true) {
    await remove();
    return;
  }
  const host = recordOf(agentRecordSchema, first)?.host ?? "an unknown host";
  const who = isOurs ? "this agent" : "another agent";
  log.warn(`${who} is still registered as ${name}, on ${host}: waiting to see whether it lives`);
  const giveUpAtMs = clock.now() + silentMs;
  while (!signal.aborted) {
    await delay(clock, lookAgainMs);
    const entry = await readAgent(name, store);
    if (entry === undefined) return;
    const isSilent = entry.modRevision === modRevision;
    if (isSilent && clock.now() <= giveUpAtMs) continue;
    if (isSilent && isOurs) {
      await remove();
      return;
    }
    const copy = isOurs ? ". It has a copy of this data folder: remove the one here" : "";
    throw new NameTakenError(takenText(name, entry) + copy);
  }
}

async function readAgent(name: string, store: Store): Promise<Entry | undefined> {
  return (await store.readKeys([keys.agent(name)])).entries[0];
}

function identityOf(entry: Entry): string | undefined {
  return recordOf(agentRecordSchema, entry)?.identity;
}

function takenText(name: string, entry: Entry | undefined): string {
  const record = entry && recordOf(agentRecordSchema, entry);
  const where = record
    ? ` on ${record.host}, since ${new Date(record.startedAt).toISOString()}`
    : "";
  return (
    `Cannot register as ${name}: another agent of that name runs${where}. ` +
    "Choose another --name, or stop that one first"
  );
}
