// What the dashboard's server and its page say to each other, as JSON. Keys are texts as key-text.ts writes them, lease
// and member ids hexadecimal, times milliseconds since 1970.

import type { MetricSample } from "../base/metrics/metric-samples.ts";

/** Every reply with a status from 400 on. */
export interface ErrorReply {
  readonly code: string;
  readonly message: string;
  readonly hint?: string;
  /** What is wrong with each field of what was sent. */
  readonly fields?: readonly { readonly field: string; readonly message: string }[];
}

/** GET /api/session. `off`: the store asks nobody who they are. */
export interface SessionView {
  readonly state: "off" | "signed-in" | "signed-out";
  /** Whether this server also runs the scheduler's pages. */
  readonly hasScheduler: boolean;
  /** How the command line tool is called, in the commands that the page offers. Default "portal". */
  readonly tool?: string | undefined;
}

/** POST /api/session; the answer sets the cookie. DELETE ends the session. */
export interface SignInRequest {
  readonly name: string;
  readonly password: string;
}

/** GET /api/own-prefixes?name=USER: what the signed-in user, whose name that is, may read and write. */
export interface OwnPrefixesView {
  readonly prefixes: readonly string[];
  /** Ranges of keys in hexadecimal, which sorts as keys do. `to` is not in it; without one it has no end. */
  readonly writable: readonly { readonly from: string; readonly to?: string }[];
}

// The cluster.

export interface MemberView {
  readonly id: string;
  readonly name: string;
  readonly clientUrls: readonly string[];
  readonly peerUrls: readonly string[];
  readonly isLearner: boolean;
  readonly isLeader: boolean;
  /** Missing while the member does not answer; `problem` then says why. */
  readonly status?: {
    readonly version: string;
    readonly dbBytes: number;
    readonly dbInUseBytes: number;
    /** 0: not told. */
    readonly quotaBytes: number;
    readonly term: number;
    readonly appliedIndex: number;
    /** How many entries it is behind the one that is furthest. */
    readonly lag: number;
    readonly errors: readonly string[];
  };
  readonly problem?: string;
}

export interface MemberSample extends MetricSample {
  /** How many entries it was behind the one that was furthest. */
  readonly lag: number | null;
}

/** All members at one moment. */
export interface ClusterTick {
  readonly at: number;
  readonly members: Readonly<Record<string, MemberSample>>;
}

/** GET /api/cluster?after=TIME: `ticks` are those after that time, oldest first. */
export interface ClusterView {
  readonly clusterId: string;
  readonly revision: number;
  readonly members: readonly MemberView[];
  readonly alarms: readonly { readonly member: string; readonly alarm: string }[];
  readonly intervalMs: number;
  readonly ticks: readonly ClusterTick[];
}

/** GET /api/cluster/history?after=TIME: a tick a minute of what members have kept, oldest first. */
export interface ClusterHistoryView {
  readonly ticks: readonly ClusterTick[];
}

// Keys.

export type LevelEntry =
  | { readonly kind: "folder"; readonly key: string; readonly count: number }
  | {
      readonly kind: "key";
      readonly key: string;
      readonly version: number;
      readonly modRevision: number;
      readonly lease?: string;
    };

/** GET /api/keys?prefix=&from=&limit=: one level of the names, folders end in "/". */
export interface LevelView {
  readonly prefix: string;
  readonly revision: number;
  readonly entries: readonly LevelEntry[];
  /** How many keys there are from here on, at all levels. */
  readonly count: number;
  /** `from` of the next page; missing at the end. */
  readonly next?: string;
}

/** Text when it is UTF-8. Only the beginning of what is longer than the limit. */
export type ValueView = {
  readonly bytes: number;
  readonly truncated: boolean;
} & ({ readonly text: string } | { readonly base64: string });

export interface KeyVersion {
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease?: string;
  readonly value: ValueView;
}

/** GET /api/key?key=&revision= */
export interface KeyView {
  readonly key: string;
  /** Of the store when it answered. */
  readonly revision: number;
  /** Missing when the key does not exist. */
  readonly current?: KeyVersion;
  readonly leaseTtlSeconds?: number;
}

/** PUT /api/key. Answered with 409 "changed" when the key is not (any more) as `expected` says. */
export type PutKeyRequest = {
  readonly key: string;
  /** The modRevision that was seen; 0 for a key that must be new. */
  readonly expected: number;
} & ({ readonly text: string } | { readonly base64: string });

/** DELETE /api/key: one key as it was seen, or everything under a prefix. */
export type DeleteKeyRequest =
  | { readonly key: string; readonly expected: number }
  | { readonly prefix: string };

/** Of a change. `count` keys were written or deleted. */
export interface ChangeReply {
  readonly revision: number;
  readonly count: number;
}

/** POST /api/restore: puts back what a deletion at `revision` took, where there is nothing now. */
export type RestoreRequest = { readonly revision: number } & (
  | { readonly key: string }
  | { readonly prefix: string }
);

export interface RestoreReply extends ChangeReply {
  /** Hung on a lease, or exist again: left alone. */
  readonly skipped: number;
}

export type HistoryEntry =
  | ({ readonly type: "put" } & KeyVersion)
  | { readonly type: "delete"; readonly modRevision: number };

/** GET /api/history?key=&before=&earlier=: newest first. */
export interface HistoryView {
  readonly key: string;
  readonly entries: readonly HistoryEntry[];
  /** `before` of the next page; missing when the key was created there. */
  readonly before?: number;
  /** Older history has been compacted away. */
  readonly compacted: boolean;
}

/** GET /api/watch?prefix= or ?key=: server-sent events called `changes` with these, and `problem` with an ErrorReply. */
export interface ChangesEvent {
  readonly revision: number;
  readonly changes: readonly WatchedChange[];
}

export interface WatchedChange {
  readonly type: "put" | "delete";
  readonly key: string;
  readonly modRevision: number;
  readonly version: number;
  /** Its beginning. */
  readonly value?: ValueView;
}

// Leases, locks and elections.

export interface LeaseView {
  readonly id: string;
  readonly ttlSeconds: number;
  readonly grantedTtlSeconds: number;
  readonly keys: readonly string[];
  readonly keyCount: number;
}

/** GET /api/leases */
export interface LeasesView {
  readonly leases: readonly LeaseView[];
  /** How many there are in all. */
  readonly count: number;
}

/** One that holds a lock or leads, or waits to. */
export interface Contender {
  readonly key: string;
  readonly lease: string;
  readonly ttlSeconds: number;
  /** What it says of itself; elections only, as a rule. */
  readonly value: string;
  readonly createRevision: number;
}

export interface LockView {
  readonly name: string;
  readonly kind: "lock" | "election";
  readonly holder: Contender;
  readonly waiting: readonly Contender[];
}

/** GET /api/locks */
export interface LocksView {
  readonly locks: readonly LockView[];
  /** False when there were more leases than are looked at. */
  readonly complete: boolean;
}
