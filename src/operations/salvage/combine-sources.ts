// Builds the state at the revision of one source, the base, from the evidence of all sources.

import { assert } from "../../base/assert.ts";
import { latin1, writeUint64 } from "../../base/bytes.ts";
import { AuthKey } from "../../store/auth/auth-rows.ts";
import { encodeLeaseKey } from "../../store/lease/lease.ts";
import { LeaseKeyRows } from "../../store/lease/lease-key-rows.ts";
import { MetaKey } from "../../store/member/apply/state-machine.ts";
import { encodeRevision } from "../../store/member/snapshot/schema.ts";
import { tombstoneMark } from "../../store/mvcc/import-export/history-export.ts";
import { StoreImporter } from "../../store/mvcc/import-export/store-importer.ts";
import { KeyCounts } from "../../store/mvcc/tables/key-counts.ts";
import { readMetadata } from "../../store/mvcc/tables/meta-table.ts";
import { Lease } from "../../wire/generated/lease.ts";
import { unknownLeaseTtlSeconds } from "../backup/merge-backups.ts";
import { otherHistory } from "./compare-sources.ts";
import { type Draft, lostKey, type PlainTable, plainTables } from "./draft.ts";
import { KeyEvidence } from "./key-evidence.ts";
import type { PooledLog } from "./pooled-log.ts";
import { type Change, Source } from "./source.ts";
import { commonSpans, Spans } from "./spans.ts";
import { type RowEdit, rowsOf, type Workspace, writeRows } from "./workspace.ts";

export async function combineSources(
  base: Source,
  sources: readonly Source[],
  log: PooledLog,
  workspace: Workspace,
): Promise<Draft> {
  assert(sources.includes(base), "the base is one of the sources");
  assert(base.options.valuesUpTo === undefined, "an incomplete snapshot is never the base");
  const isTwin = (one: Source) =>
    one === base || (log.fits(one) && one.index === base.index && one.end === base.end);
  const twins = sources.filter(isTwin);
  const backend = await workspace.create();
  const lost = { current: new Spans() } as Record<PlainTable | "current", Spans>;
  for (const table of plainTables) {
    const equals = sources.filter((one) => isTwin(one) || hasSameRows(table, one, base));
    for (const one of equals) await writeRows(backend, table, rowsOf(one.backend, table));
    lost[table] = commonSpans(equals.map((one) => one.lost(table)));
  }
  const metaRow = (key: string): RowEdit => [
    key,
    twins.find((one) => one.knows("meta", key))?.get("meta", key),
  ];
  await writeRows(
    backend,
    "meta",
    [MetaKey.alarms, MetaKey.members, MetaKey.term, MetaKey.confState].map(metaRow),
  );
  const scratch = await workspace.create();
  const evidence = new KeyEvidence(base, sources, scratch);
  const history = evidence.wholeHistory();
  const draft: Draft = {
    backend,
    lost,
    guessedLeases: new Set(),
    lostEntries: [],
    hasLostKey: false,
    hasHistory: history !== undefined && twins.some((one) => one.isCompactionKnown),
    areAlarmsKnown: twins.some((one) => one.knows("meta", MetaKey.alarms)),
    exactRevision: Number.POSITIVE_INFINITY,
    maxRevisionLag: 0,
  };
  const importer = await importChanges(
    draft,
    history?.changes ?? (await evidence.liveChanges(log, lost.current)),
    base.revision,
  );
  await importer.finish({
    consistentIndex: base.index ?? 0,
    revision: base.revision,
    scheduledCompaction: Math.min(...twins.map((one) => one.compacted)),
    finishedCompaction: history ? readMetadata(history.owner.backend).finishedCompaction : -1,
  });
  await workspace.remove(scratch);
  // A history that diverges inside the base's holes can pass the comparison and still add keys.
  const isCounted = history && base.holes.list.length > 0 && base.gaps("counts").length === 0;
  if (isCounted && new KeyCounts(backend).total !== new KeyCounts(base.backend).total)
    throw otherHistory(
      sources.map(({ name }) => name),
      "the numbers of keys differ",
    );
  if (lost.lease.list.length > 0) await guessLeases(draft, base, sources);
  return draft;
}

/** Every change to a user or a role advances the auth revision. */
function hasSameRows(table: PlainTable, one: Source, base: Source): boolean {
  const [own, wanted] = [one, base].map(({ backend }) => backend.get("auth", AuthKey.revision));
  const isUsable =
    (table === "authUsers" || table === "authRoles") && one.options.valuesUpTo === undefined;
  return (
    isUsable && base.gaps(table).length > 0 && own !== undefined && wanted?.equals(own) === true
  );
}

async function importChanges(
  draft: Draft,
  changes: Iterable<Change>,
  lastRevision: number,
): Promise<StoreImporter> {
  const rows = new LeaseKeyRows();
  const has = (id: bigint) => draft.lost.lease.has(leaseName(id)) || hasLease(draft, id);
  const leaseKeys = { has, add: rows.add.bind(rows), remove: rows.remove.bind(rows) };
  const importer = new StoreImporter(draft.backend, { pause: async () => {}, leaseKeys });
  for (const { main, sub, value, keyValue } of changes) {
    assert(main <= lastRevision, "a draft starts without changes after its base's revision");
    const revision = encodeRevision(main);
    writeUint64(revision, revision.length - 8, sub);
    const key = value ? revision : Buffer.concat([revision, Buffer.of(tombstoneMark)]);
    draft.hasLostKey ||= value?.equals(lostKey) === true;
    if (importer.add(key, keyValue, 0, keyValue.length)) await importer.write();
  }
  return importer;
}

/** Recreates the lost leases of live keys, with the TTL from another source if there is one. */
async function guessLeases(draft: Draft, base: Source, sources: readonly Source[]): Promise<void> {
  for (const [, { lease }] of new Source(base.options, draft.backend).liveKeys())
    if (lease !== 0n && !hasLease(draft, lease)) draft.guessedLeases.add(lease);
  const rows = [...draft.guessedLeases].map((ID): RowEdit => {
    const row = sources.map((one) => one.get("lease", leaseName(ID))).find(Boolean);
    const TTL = row ? Lease.decode(row).TTL : unknownLeaseTtlSeconds;
    return [leaseName(ID), Lease.encode({ ID, TTL, RemainingTTL: 0 }).finish()];
  });
  await writeRows(draft.backend, "lease", rows);
}

function hasLease({ backend }: Draft, id: bigint): boolean {
  return backend.get("lease", encodeLeaseKey(id, "")) !== undefined;
}

/** Returns the key of a lease's row. */
export function leaseName(id: bigint): string {
  return latin1(encodeLeaseKey(id, ""));
}
