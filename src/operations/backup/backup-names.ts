// The names that `portal backup` gives to the files in a directory or under an S3 prefix. Retention
// deletes only files with these names.

/** The fields that are encoded in a generated backup file name. */
export interface BackupName {
  readonly kind: "full" | "increment";
  /** The revision that an increment follows, or the revision of a full backup. */
  readonly since: number;
  readonly revision: number;
}

const namePattern =
  /(?:^|[/\\])(?:full-(\d{12,16})(?:-\d+)?\.db|inc-(\d{12,16})-(\d{12,16})(?:-\d+)?\.inc)$/;

/**
 * A file with such a suffix marks the full backup of the same name. A mark is a file of its own
 * because S3 cannot rename, and earlier releases ignore it.
 */
export const marks = {
  rejected: { suffix: ".rejected", text: "The cluster has contradicted this chain of backups." },
  unconfirmed: {
    suffix: ".unconfirmed",
    text: "No majority of the members has confirmed this backup.",
  },
} as const;

export interface Marked {
  /** True if the cluster has contradicted this backup's chain. */
  readonly isRejected?: boolean;
  /** True until a majority of the members has confirmed this backup. */
  readonly isUnconfirmed?: boolean;
}

/** Revisions are zero-padded so that the names sort by revision. */
export function fullName(revision: number): string {
  return `full-${digits(revision)}.db`;
}

export function incrementName(since: number, last: number): string {
  return `inc-${digits(since)}-${digits(last)}.inc`;
}

/** Returns the name for the `copy`th different backup that covers the same revisions. */
export function numberedName(name: string, copy: number): string {
  return copy === 1 ? name : name.replace(/\.\w+$/, `-${copy}$&`);
}

/** Parses the last component of `path`. Returns undefined for a name that a user chose. */
export function parseBackupName(path: string): BackupName | undefined {
  const [, full, since, last] = namePattern.exec(path) ?? [];
  if (full !== undefined) return { kind: "full", since: Number(full), revision: Number(full) };
  if (since === undefined) return undefined;
  return { kind: "increment", since: Number(since), revision: Number(last) };
}

export function hasBackupSuffix(path: string): boolean {
  return path.endsWith(".db") || path.endsWith(".inc");
}

function digits(revision: number): string {
  return String(revision).padStart(12, "0");
}
