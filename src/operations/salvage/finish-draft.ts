// Turns a draft into an ordinary database, and lists what that database lacks.
//
// If anything is missing, the revision is raised above any that a client can have seen and all
// history is marked as compacted, so that watchers read the keys again. Such a database lists no
// members, and holds its last exact revision in place of the log index. A restore replaces both. A
// later salvage recognizes them, and does not mistake a missing key for a deleted one.

import { randomBytes } from "node:crypto";
import { assert } from "../../base/assert.ts";
import { encodeUint64, latin1, latin1Bytes } from "../../base/bytes.ts";
import { runInJavaScript } from "../../io/bcrypt/bcrypt-job.ts";
import { AuthKey, decodeUser, encodeEnabled, encodeUser } from "../../store/auth/auth-rows.ts";
import { rootUser } from "../../store/auth/auth-store.ts";
import { rootRole } from "../../store/auth/user-permissions.ts";
import { AlarmSet, AlarmType } from "../../store/member/apply/alarm-set.ts";
import { MetaKey } from "../../store/member/apply/state-machine.ts";
import { raiseRevision } from "../../store/member/snapshot/restore-archive.ts";
import type { Store } from "../../store/mvcc/store.ts";
import { metaKeys } from "../../store/mvcc/tables/meta-table.ts";
import { WriteBatch } from "../../store/storage/backend.ts";
import { type Draft, isPlaceholder, type PlainTable } from "./draft.ts";
import type { Source } from "./source.ts";
import { only, type Span } from "./spans.ts";

/** Keys and names are latin1 strings. In a span, only what the snapshot lacks may be missing. */
export interface Losses {
  readonly keys: string[];
  readonly keySpans: readonly Span[];
  /** Keys changed after this revision have their values, but possibly other revisions and versions. */
  readonly renumberedAfter: number | undefined;
  readonly entries: Draft["lostEntries"];
  readonly leases: readonly bigint[];
  readonly leaseSpans: readonly Span[];
  readonly userSpans: readonly Span[];
  readonly roleSpans: readonly Span[];
  /** Whether authentication is on only because its setting is lost. */
  readonly isAuthAssumed: boolean;
}

export interface Salvaged {
  readonly revision: number;
  readonly keyCount: number;
  /** Undefined if the result is complete. Otherwise the history is lost too. */
  readonly losses: Losses | undefined;
  /** Set if the root user had to be created again. */
  readonly rootPassword: string | undefined;
}

/** Missing keys are named until they take this much memory. One span covers the others. */
const maxListBytes = 128 * 1024 * 1024;
const listedKeyBytes = 64;
const flushBytes = 16 * 1024 * 1024;
/** Stands in for a lost auth revision. It exceeds the real one, so old tokens are rejected. */
const highAuthRevision = 2 ** 40;
const bcryptCost = 10;

/** `built` describes the draft's database, which `store` has flushed. */
export async function finishDraft(draft: Draft, store: Store, built: Source): Promise<Salvaged> {
  const { lost, guessedLeases, exactRevision } = draft;
  const isExact = draft.hasHistory && exactRevision === Number.POSITIVE_INFINITY;
  const isComplete =
    isExact &&
    guessedLeases.size === 0 &&
    Object.values(lost).every(({ list }) => list.length === 0);
  const isRenumbered = draft.maxRevisionLag > 0;
  assert(isRenumbered === Number.isFinite(exactRevision), "a lag ends the exact revisions");
  assert(isRenumbered || draft.lostEntries.length === 0, "lost entries count towards the lag");
  const keys = isExact ? [] : await removePlaceholders(draft, store, built);
  const batch = new WriteBatch();
  const { isAuthAssumed, rootPassword } = secureAuth(draft, batch);
  // The alarm concerns the damaged files, and would make the restored cluster refuse writes.
  const alarms = new AlarmSet(store.getMeta(MetaKey.alarms));
  for (const { memberId, type } of alarms.list(AlarmType.corrupt))
    alarms.deactivate(memberId, type);
  batch.put("meta", latin1Bytes(MetaKey.alarms), alarms.encode());
  const revision = store.currentRevision + (isComplete ? 0 : draft.maxRevisionLag + 1);
  if (!isComplete) raiseRevision(batch, revision);
  if (!isComplete || built.memberIds.length === 0) {
    batch.delete("meta", latin1Bytes(MetaKey.members));
    batch.put(
      "meta",
      metaKeys.consistentIndex,
      encodeUint64(Math.min(exactRevision, built.revision)),
    );
  }
  assert(isComplete || revision > built.revision, "watchers notice an incomplete snapshot");
  await draft.backend.commit(batch);
  const losses: Losses = {
    keys,
    keySpans: lost.current.list,
    renumberedAfter: exactRevision < built.revision ? exactRevision : undefined,
    entries: draft.lostEntries,
    leases: [...guessedLeases],
    leaseSpans: lost.lease.list,
    userSpans: lost.authUsers.list,
    roleSpans: lost.authRoles.list,
    isAuthAssumed,
  };
  return {
    revision,
    keyCount: store.keyCount,
    losses: isComplete ? undefined : losses,
    rootPassword,
  };
}

async function removePlaceholders(draft: Draft, store: Store, built: Source): Promise<string[]> {
  const keys: string[] = [];
  let listBytes = 0;
  let firstUnlisted: string | undefined;
  for (const { key, value, position } of built.changes()) {
    if (!isPlaceholder(value) || built.livePosition(key) !== position) continue;
    listBytes += key.length + listedKeyBytes;
    if (listBytes <= maxListBytes) keys.push(key);
    else {
      firstUnlisted ??= key;
      draft.lost.current.add(
        key < firstUnlisted ? [key, firstUnlisted] : [firstUnlisted, only(key)[1]],
      );
    }
    const txn = store.begin();
    txn.deleteKey(key);
    txn.end();
    if (store.memtableBytes > flushBytes) await store.flush(store.consistentIndex);
  }
  await store.flush(store.consistentIndex);
  return keys.sort();
}

/** Keeps authentication on unless it is known to be off, and keeps a way to log in as root. */
function secureAuth(
  { backend, lost }: Draft,
  batch: WriteBatch,
): Pick<Losses, "isAuthAssumed"> & Pick<Salvaged, "rootPassword"> {
  const isLost = (table: PlainTable, key: Buffer) =>
    lost[table].has(latin1(key)) && !backend.get(table, key);
  if (isLost("auth", AuthKey.revision))
    batch.put("auth", AuthKey.revision, encodeUint64(highAuthRevision));
  const name = Buffer.from(rootUser);
  const root = backend.get("authUsers", name);
  // Authentication cannot be on without a root user that has the root role.
  const canBeOn = root ? decodeUser(root).roles.includes(rootRole) : isLost("authUsers", name);
  const isAuthAssumed = canBeOn && isLost("auth", AuthKey.enabled);
  if (isAuthAssumed) batch.put("auth", AuthKey.enabled, encodeEnabled(true));
  const isOn = isAuthAssumed || backend.get("auth", AuthKey.enabled)?.[0] === 1;
  if (root || !isOn) return { isAuthAssumed, rootPassword: undefined };
  const password = randomBytes(16).toString("hex");
  const passwordHash = runInJavaScript({ kind: "hash", password, cost: bcryptCost }) as string;
  const user = { name: rootUser, passwordHash, roles: [rootRole] };
  batch.put("authUsers", name, encodeUser({ ...user, noPassword: false, hasOptions: true }));
  return { isAuthAssumed, rootPassword: password };
}
