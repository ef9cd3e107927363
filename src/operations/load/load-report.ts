// The report of a cluster's load, which is the JSON of `portal cluster top` and of the dashboard.
// All text in it is safe to display. The dashboard's page imports this file.

export const loadOrders = [
  "load",
  "calls",
  "writes",
  "bytes",
  "time",
  "watches",
  "leases",
  "refusals",
] as const;
export type LoadOrder = (typeof loadOrders)[number];

export const loadFields = [
  "calls",
  "writes",
  "receivedBytes",
  "sentBytes",
  "timeMs",
  "watches",
  "leaseGrants",
  "leaseRenewals",
  "refusals",
] as const;
export type LoadField = (typeof loadFields)[number];

/** Rates per second, except that `watches` is the number of open watches. */
export type Load = Readonly<Record<LoadField, number>>;

export type LoadReport = {
  /** Milliseconds since the Unix epoch. */
  readonly at: number;
  /** The longest period that a member's counts cover. */
  readonly windowMs: number;
  /** The names of the members that are counted. */
  readonly members: readonly string[];
  readonly missing: readonly { readonly name: string; readonly problem: string }[];
  readonly onlyOwn: boolean;
  /** The counted members that name no hot keys to an administrator, because their release is too old. */
  readonly withoutKeys?: readonly string[];
  /** The total and the two counts include the rows beyond the limit. */
  readonly total: Load;
  readonly callerCount: number;
  readonly prefixCount: number;
  readonly callers: readonly CallerRow[];
  readonly prefixes: readonly PrefixGroup[];
};

export type CallerRow = Load & {
  readonly name: string;
  readonly host: string;
  readonly library: string;
  readonly others: boolean;
  readonly busiestPrefix: string;
};

/** With `isKey`, the `prefix` is one whole key. */
export type PrefixRow = Load & { readonly prefix: string; readonly isKey?: true };

/**
 * A prefix of up to two levels, or a hot key without a level. Its load includes its `children`, the
 * busiest third levels, and its hot `keys`, which may belong to those children.
 */
export type PrefixGroup = PrefixRow & {
  readonly children: readonly PrefixRow[];
  readonly keys?: readonly PrefixRow[];
};

export const onlyOwnNotice =
  "You see only your own calls. Seeing other callers requires the role root.";

export function callerLabel({ name, host, others }: CallerRow): string {
  if (others) return "(other callers)";
  return [name, host].filter(Boolean).join("@") || "(local)";
}

export function prefixLabel(prefix: string, isKey = false): string {
  return isKey ? `${prefix} (key)` : prefix || "(no prefix)";
}

/** Returns the rows that are indented below a group. */
export function rowsBelow({ children, keys = [] }: PrefixGroup): PrefixRow[] {
  return [...children, ...keys];
}

/** Returns the notice that the figures of hot keys lack some members, or undefined if they do not. */
export function withoutKeysNotice({ withoutKeys = [] }: LoadReport): string | undefined {
  if (withoutKeys.length === 0) return undefined;
  return `Hot keys lack the calls on ${withoutKeys.join(", ")}, whose release counts only prefixes.`;
}
