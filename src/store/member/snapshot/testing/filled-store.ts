// A store with data in every bucket of etcd's format, and the comparison of two such stores.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { runSteps } from "../../../../base/async/steps.ts";
import { systemDisk } from "../../../../io/disk/disk.ts";
import { systemClock } from "../../../../io/time/clock.ts";
import { Role } from "../../../../wire/generated/auth.ts";
import { encodeUser } from "../../../auth/auth-rows.ts";
import { withoutDeadline } from "../../../lease/lease.ts";
import { Lessor } from "../../../lease/lessor.ts";
import { Store } from "../../../mvcc/store.ts";
import type { Backend } from "../../../storage/backend.ts";
import { AlarmSet } from "../../apply/alarm-set.ts";
import { MetaKey } from "../../apply/state-machine.ts";
import { encodeConfState } from "../../membership/conf-state.ts";
import { Membership } from "../../membership/membership.ts";
import { writeDatabaseFile } from "../write-database-file.ts";

const readClocks = () => ({ memberId: 1n, nowMs: 0, wallMs: 0, uptimeMs: 0 });
export const clock = systemClock;
export const bytes = (text: string) => Buffer.from(text);
export const confState = {
  voters: [2n, 0xffff_ffff_ffff_fff0n],
  learners: [3n],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
};

export async function makeFolder(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), "portal-snapshot-"));
  onTestFinished(() => rm(folder, { recursive: true, force: true }));
  return folder;
}

/** Returns a store with data in every bucket. */
export async function filledStore(backend: Backend, puts = 50): Promise<Store> {
  const store = Store.open({}, { backend });
  const lessor = new Lessor({ minTtlSeconds: 1 }, { rows: store, backend, readClocks });
  store.onLeaseChange = (key, from, to) => {
    if (from !== 0n) lessor.detach(from, key);
    if (to !== 0n) lessor.attach(to, key);
  };
  lessor.grant(77n, 600, 0);
  lessor.grant(-1n, 600, 0);
  lessor.checkpoint(77n, 300, 0);
  for (let i = 0; i < puts; i++) {
    const txn = store.begin();
    const key = i % 20;
    if (i % 7 === 6) runSteps(txn.deleteInSteps(bytes(`key${key}`), bytes(`key${key}0`)));
    else
      txn.put(
        bytes(`key${key}`),
        bytes(`value ${i} ${"x".repeat(i * 3)}`),
        key === 5 ? 77n : 0n,
        false,
      );
    txn.end();
  }
  const long = (end: string) => Buffer.alloc(3000, end);
  const txn = store.begin();
  for (const end of ["a", "b", "c"]) txn.put(long(end), bytes("long"), 77n, false);
  txn.put(long("b"), bytes("off"), 0n, false);
  txn.end();
  store.compact(20);
  const membership = new Membership(undefined);
  const unstarted = { name: "", clientURLs: [], isLearner: false };
  membership.restore({
    members: [
      {
        ID: confState.voters[1] as bigint,
        name: 'na"me',
        peerURLs: ["http://a:1", "http://b<>:2"],
        clientURLs: ["http://c:3"],
        isLearner: false,
      },
      { ...unstarted, ID: 2n, peerURLs: ["http://d:1"] },
      { ...unstarted, ID: 3n, peerURLs: ["http://e:1"], isLearner: true },
    ],
    removed: [9n, 0xabcdn],
  });
  membership.setClusterVersion("3.7.0");
  const alarms = new AlarmSet(undefined);
  alarms.activate(2n, 1);
  store.setMeta(MetaKey.members, membership.encode());
  store.setMeta(MetaKey.alarms, alarms.encode());
  store.setMeta(MetaKey.term, bytes("7"));
  store.setMeta(MetaKey.confState, encodeConfState(confState));
  store.stage("auth", bytes("authRevision"), Buffer.from([0, 0, 0, 0, 0, 0, 0, 9]));
  store.stage("auth", bytes("authEnabled"), Buffer.from([1]));
  store.stage("authUsers", bytes("root"), rootUser());
  store.stage(
    "authRoles",
    bytes("root"),
    Role.encode({ name: bytes("root"), keyPermission: [] }).finish(),
  );
  await store.flush(100 + puts);
  while (store.compactionStep()) await new Promise((resolve) => setImmediate(resolve));
  return store;
}

export function rootUser(): Uint8Array {
  return encodeUser({
    name: "root",
    passwordHash: "$2a$04$hash",
    roles: ["root"],
    noPassword: false,
    hasOptions: true,
  });
}

/** Returns a table's rows without the lease deadlines, which etcd's format omits. */
function rowsOf(backend: Backend, table: Parameters<Backend["scan"]>[0]): [string, string][] {
  const rows: [string, string][] = [];
  backend.scan(table, {}, (key, value) => {
    const row = table === "lease" ? withoutDeadline(value) : value;
    rows.push([key.toString("latin1"), row.toString("latin1")]);
    return undefined;
  });
  // Digests describe chunks, which an import splits differently.
  return rows.filter(([key]) => key !== "leaseAnchor" && !key.startsWith("digest"));
}

function leasesOf(backend: Backend): unknown {
  const rows = { stage: () => {} };
  const lessor = new Lessor({ minTtlSeconds: 1 }, { rows, backend, readClocks });
  return lessor.leases().map((id) => [id, lessor.timeToLive(id, 0), [...lessor.keysOf(id)]]);
}

/** Tables that must round-trip exactly. History may be split into different chunks. */
const equalTables = ["lease", "auth", "authUsers", "authRoles", "meta"] as const;

export function expectEqualStates(actual: Backend, expected: Backend): void {
  const a = Store.open({}, { backend: actual });
  const b = Store.open({}, { backend: expected });
  expect(a.hash()).toBe(b.hash());
  expect(a.currentRevision).toBe(b.currentRevision);
  for (let r = Math.max(1, b.compactRevision); r <= b.currentRevision; r++) {
    expect(a.hashKv(r)).toEqual(b.hashKv(r));
    const range = { key: bytes("\0"), rangeEnd: bytes("\0"), revision: r } as never;
    expect(a.range(range)).toEqual(b.range(range));
  }
  expect(leasesOf(actual)).toEqual(leasesOf(expected));
  for (const table of equalTables) expect(rowsOf(actual, table)).toEqual(rowsOf(expected, table));
}

export async function copyThroughFile(store: Store, folder: string, name: string): Promise<string> {
  const path = join(folder, name);
  const snapshot = store.snapshot();
  await writeDatabaseFile({ snapshot, disk: systemDisk, path, clock });
  snapshot.close();
  return path;
}
