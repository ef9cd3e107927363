// The JSON types that the dashboard's server and page exchange. Keys are encoded as text by
// key-text.ts. Lease and member ids are hexadecimal, and times are milliseconds since the Unix
// epoch.

import type { MetricSample } from "../base/metrics/metric-samples.ts";
import type { RepairReport } from "../wire/repair-report.ts";

/** The body of every response with a status of 400 or higher. */
export interface ErrorReply {
  readonly code: string;
  readonly message: string;
  readonly hint?: string;
  /** Validation errors for individual fields of the request. */
  readonly fields?: readonly { readonly field: string; readonly message: string }[];
}

/** The response to GET /api/session. The state is `off` when authentication is disabled. */
export interface SessionView {
  readonly state: "off" | "signed-in" | "signed-out";
  /** Whether this server also serves the scheduler's API. */
  readonly hasScheduler: boolean;
  /** Name of the CLI in the commands that the page suggests. The default is "portal". */
  readonly tool?: string | undefined;
}

/** The body of POST /api/session. The response sets the session cookie, and DELETE clears it. */
export interface SignInRequest {
  readonly name: string;
  readonly password: string;
}

/**
 * The response to GET /api/own-prefixes?name=USER: the keys that the signed-in user may read and
 * write.
 */
export interface OwnPrefixesView {
  /** Whether the user has the root role. */
  readonly isRoot?: true;
  readonly prefixes: readonly string[];
  /**
   * Writable key ranges. The bounds are hexadecimal, which sorts in the same order as the keys.
   * `to` is exclusive, and a range without it is unbounded.
   */
  readonly writable: readonly { readonly from: string; readonly to?: string }[];
}

// Cluster status.

export interface MemberView {
  readonly id: string;
  readonly name: string;
  readonly clientUrls: readonly string[];
  readonly peerUrls: readonly string[];
  readonly isLearner: boolean;
  readonly isLeader: boolean;
  /** Absent while the member is unreachable, in which case `problem` holds the error. */
  readonly status?: {
    readonly version: string;
    readonly dbBytes: number;
    readonly dbInUseBytes: number;
    /** The storage quota, or 0 if the member does not report one. */
    readonly quotaBytes: number;
    readonly term: number;
    readonly appliedIndex: number;
    /** Number of entries by which this member's applied index trails the highest in the cluster. */
    readonly lag: number;
    readonly errors: readonly string[];
  };
  readonly problem?: string;
  /** True if `status` is absent only because the member has refused the viewer's token. */
  readonly refusesSession?: boolean;
  /** Absent for etcd and earlier releases. A member without `status` may still report this. */
  readonly repair?: RepairReport;
  /** A name such as "Portal 0.6.0" or "etcd 3.7.3". Absent if it is not known. */
  readonly release?: string;
}

export interface MemberSample extends MetricSample {
  /** Number of entries by which the member's applied index trailed the highest in the cluster. */
  readonly lag: number | null;
}

/** One sample of every member, taken at the same time. */
export interface ClusterTick {
  readonly at: number;
  readonly members: Readonly<Record<string, MemberSample>>;
}

/**
 * The response to GET /api/cluster?after=TIME. `ticks` holds the samples after TIME, oldest first.
 */
export interface ClusterView {
  readonly clusterId: string;
  readonly revision: number;
  readonly members: readonly MemberView[];
  readonly alarms: readonly {
    readonly member: string;
    readonly memberId: string;
    readonly alarm: string;
  }[];
  readonly intervalMs: number;
  readonly ticks: readonly ClusterTick[];
}

/**
 * The response to GET /api/cluster/history?after=TIME: the members' own metrics history, with one
 * tick per minute, oldest first.
 */
export interface ClusterHistoryView {
  readonly ticks: readonly ClusterTick[];
}

// Key browsing and editing.

export type LevelEntry =
  | { readonly kind: "folder"; readonly key: string; readonly count: number }
  | {
      readonly kind: "key";
      readonly key: string;
      readonly version: number;
      readonly modRevision: number;
      readonly lease?: string;
    };

/**
 * The response to GET /api/keys?prefix=&from=&limit=: one level of the key hierarchy. Folder names
 * end in "/".
 */
export interface LevelView {
  readonly prefix: string;
  readonly revision: number;
  readonly entries: readonly LevelEntry[];
  /** Number of keys under the prefix from this page onward, including keys in folders. */
  readonly count: number;
  /** The `from` parameter for the next page. Absent on the last page. */
  readonly next?: string;
}

/**
 * A value, as text if it is printable UTF-8 and as base64 otherwise. A value that exceeds the size
 * limit is truncated.
 */
export type ValueView = {
  readonly bytes: number;
  readonly truncated: boolean;
} & ({ readonly text: string } | { readonly base64: string });

/**
 * Stands in for the value of a worker's secret. /api/key, /api/history and /api/watch send it only
 * if the query has `mask=true`.
 */
export interface MaskedValue {
  readonly bytes: number;
  readonly masked: true;
}

export type ShownValue = ValueView | MaskedValue;

export interface KeyVersion {
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease?: string;
  readonly value: ShownValue;
}

/** The response to GET /api/key?key=&revision=. */
export interface KeyView {
  readonly key: string;
  /** The store's revision at the time of the read. */
  readonly revision: number;
  /** Absent if the key does not exist. */
  readonly current?: KeyVersion;
  readonly leaseTtlSeconds?: number;
}

/**
 * The body of PUT /api/key. The request fails with 409 "changed" if the key's modRevision differs
 * from `expected`. With `revision`, it writes the value that the key had at that revision.
 */
export type PutKeyRequest = {
  readonly key: string;
  /** The modRevision that the caller last read, or 0 if the key must not exist yet. */
  readonly expected: number;
} & PutContent;

export type PutContent =
  | { readonly text: string }
  | { readonly base64: string }
  | { readonly revision: number };

/**
 * The body of DELETE /api/key. It deletes either one key, if its modRevision equals `expected`, or
 * every key under a prefix.
 */
export type DeleteKeyRequest =
  | { readonly key: string; readonly expected: number }
  | { readonly prefix: string };

/** The response to a write. `count` is the number of keys written or deleted. */
export interface ChangeReply {
  readonly revision: number;
  readonly count: number;
}

/**
 * The body of POST /api/restore, which restores the keys deleted at `revision`. Existing keys are
 * not overwritten.
 */
export type RestoreRequest = { readonly revision: number } & (
  | { readonly key: string }
  | { readonly prefix: string }
);

export interface RestoreReply extends ChangeReply {
  /** Number of keys that were not restored because their lease has ended or they have changed since. */
  readonly skipped: number;
}

export type HistoryEntry =
  | ({ readonly type: "put" } & KeyVersion)
  | { readonly type: "delete"; readonly modRevision: number };

/** The response to GET /api/history?key=&before=&earlier=. Entries are listed newest first. */
export interface HistoryView {
  readonly key: string;
  readonly entries: readonly HistoryEntry[];
  /** The `before` parameter for the next page. Absent on the last page. */
  readonly before?: number;
  /** Whether older history has been compacted. */
  readonly compacted: boolean;
}

/**
 * The data of a `changes` event from GET /api/watch?prefix= or ?key=. The stream reports errors as
 * `problem` events, which carry an ErrorReply.
 */
export interface ChangesEvent {
  readonly revision: number;
  readonly changes: readonly WatchedChange[];
  /** Number of changes to the scheduler's keys that `hideScheduler=true` has left out. */
  readonly hidden?: number;
}

export interface WatchedChange {
  readonly type: "put" | "delete";
  readonly key: string;
  readonly modRevision: number;
  readonly version: number;
  /** The new value, truncated to a preview. */
  readonly value?: ShownValue;
}

// Search, copy and rename.

export type SearchScope = "all" | "keys" | "values";

/** A match and the text around it. */
export interface Excerpt {
  readonly before: string;
  readonly match: string;
  readonly after: string;
}

export interface SearchMatch {
  readonly key: string;
  /** The whole key, split at the first match. */
  readonly inKey?: Excerpt;
  readonly inValue?: Excerpt;
  /** A preview of the value, if it was read but has no match. */
  readonly value?: ShownValue;
}

/** The response to GET /api/search?prefix=&text=&scope=&from=&limit=: one step of a search. */
export interface SearchView {
  readonly matches: readonly SearchMatch[];
  /** Number of keys that this step has examined. */
  readonly scanned: number;
  /** Number of those keys whose values were not searched, because they are secrets. */
  readonly skippedSecrets: number;
  /** Number of keys that are left out because they hold stored code. Only the first step has it. */
  readonly skippedCode?: number;
  /** Number of keys to search. Only the first step has it. */
  readonly total?: number;
  /** The `from` parameter for the next step. Absent once the search is complete. */
  readonly next?: string;
}

/** The response to GET /api/copy?from=&to=&isPrefix=: what a copy or rename would do. */
export interface CopyPreview {
  readonly revision: number;
  readonly count: number;
  /** Number of source keys that have a lease. */
  readonly leased: number;
  /** Number of source keys that are secrets. */
  readonly secrets: number;
  /** Number of destination keys that already exist. `existingKeys` lists the first few. */
  readonly existing: number;
  readonly existingKeys: readonly string[];
  /** Whether the keys fit in one transaction of a store with the default limits. */
  readonly fitsOneTransaction: boolean;
}

/** The body of POST /api/copy, which copies or renames a key or the keys under a prefix. */
export interface CopyRequest {
  readonly from: string;
  readonly to: string;
  readonly isPrefix?: boolean;
  /** Makes the copy a rename. */
  readonly deleteSource?: boolean;
  /** By default, each new key is attached to the lease of its source. */
  readonly dropLeases?: boolean;
  /** Without this, the request fails with 409 "not-atomic" if it needs several transactions. */
  readonly allowBatches?: boolean;
  /**
   * Allows overwriting keys that were last written at or before this revision, which is normally
   * that of the preview. Any other existing key makes the request fail with 409 "exists".
   */
  readonly overwriteUpTo?: number;
}

export interface CopyReply extends ChangeReply {
  readonly transactions: number;
}

// Leases, locks and elections.

export interface LeaseView {
  readonly id: string;
  readonly ttlSeconds: number;
  readonly grantedTtlSeconds: number;
  readonly keys: readonly string[];
  readonly keyCount: number;
}

/** The response to GET /api/leases. */
export interface LeasesView {
  readonly leases: readonly LeaseView[];
  /** Total number of leases, including any that are not listed. */
  readonly count: number;
}

/** A client that holds or waits for a lock, or a candidate in an election. */
export interface Contender {
  readonly key: string;
  readonly lease: string;
  readonly ttlSeconds: number;
  /** The candidate's value in an election. It is normally empty for a lock. */
  readonly value: string;
  readonly createRevision: number;
}

export interface LockView {
  readonly name: string;
  readonly kind: "lock" | "election";
  readonly holder: Contender;
  readonly waiting: readonly Contender[];
}

/** The response to GET /api/locks. */
export interface LocksView {
  readonly locks: readonly LockView[];
  /** False if there were too many leases to inspect them all, so some locks may be missing. */
  readonly complete: boolean;
}
