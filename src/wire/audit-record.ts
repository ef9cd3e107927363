// The format of the audit log, which members write and `portal audit` reads. Each line is one record
// in JSON. docs/reference/audit-log.md describes it for users.

/**
 * Metadata with which a program names the person or token that it acts for, and that party's address.
 * The values are percent-encoded UTF-8. A member cannot verify them, so they never replace the user.
 */
export const onBehalfOfMetadata = {
  name: "portal-on-behalf-of",
  address: "portal-on-behalf-of-address",
} as const;

/** Returns the path of the file for the refusals that exceed their share of the audit log at `path`. */
export function refusalsPathOf(path: string): string {
  return path.replace(/(?<=[^/\\])\.[^./\\]*$|$/, ".refused$&");
}

export interface AuditRecord {
  /** When the call was answered, in ISO 8601 with milliseconds. */
  readonly time: string;
  /** The name of the member that wrote the record. */
  readonly member: string;
  /**
   * A gRPC method's name such as "Put", "LeaseExpire", or the method and path of an HTTP endpoint.
   * "AuditStart", "AuditStop", "AuditGap" and "AuditSummary" are records about the log itself.
   */
  readonly operation: string;
  /** It is missing if the member acted on its own. */
  readonly caller?: AuditCaller;
  /**
   * A call whose result is "unknown" was interrupted, and may have changed or read its keys. A "repeated"
   * call changed nothing, and got the reply of a write that its client had sent before.
   */
  readonly result?: "ok" | "refused" | "failed" | "unknown" | "repeated";
  readonly error?: string;
  /** The store's revision after the call. */
  readonly revision?: number;
  /** A successful transaction lists the operations that ran. Any other lists those of all branches. */
  readonly keys?: readonly AuditKey[];
  /** The number of further keys that did not fit into the record. */
  readonly omittedKeys?: number;
  /**
   * A record that is too long for one line is divided into parts, which count from 1. Each has some of
   * the keys and repeats the fields before them. All but the last have `continues`.
   */
  readonly part?: number;
  readonly continues?: true;
  /** The lease that was granted, was revoked or has expired, in hexadecimal. */
  readonly lease?: string;
  /** The fields of an administrative request, such as the name of a user or a role. */
  readonly request?: Readonly<Record<string, unknown>>;
  /** An "AuditGap" has the number of lost records, and the time of the first. */
  readonly lostRecords?: number;
  /** An "AuditSummary" has the number of a caller's refused or failed calls that have no record. */
  readonly omittedRecords?: number;
  readonly since?: string;
}

export interface AuditCaller {
  /** The authenticated user, or else the common name of the client certificate, or else empty. */
  readonly name: string;
  /** "host:port". */
  readonly address: string;
  readonly library: string;
  readonly protocol: "grpc" | "http" | "websocket" | "native";
  readonly onBehalfOf?: string;
  readonly onBehalfOfAddress?: string;
}

/** A key or a range. Bytes that are not UTF-8, or are too long as JSON, are in `keyBase64` and `endBase64` instead. */
export interface AuditKey {
  readonly action: "put" | "delete" | "read" | "watch";
  readonly key?: string;
  readonly keyBase64?: string;
  /** The exclusive end of a range. "\u0000" means that the range has no end. */
  readonly end?: string;
  readonly endBase64?: string;
  /** True if the key or the end was cut to its first 4,096 bytes. */
  readonly truncated?: true;
  /** The lease of a put, in hexadecimal. */
  readonly lease?: string;
  /** The number of keys that a successful delete request has removed, which can be 0. */
  readonly deleted?: number;
}
