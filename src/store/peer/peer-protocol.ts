// The paths, headers and compatibility checks of etcd's rafthttp protocol. Ids are written in
// lower-case hexadecimal without leading zeros.

import type { IncomingHttpHeaders } from "node:http";

export const paths = {
  raft: "/raft",
  probing: "/raft/probing",
  snapshot: "/raft/snapshot",
  /**
   * A Portal extension. etcd does not serve this path, so it cannot mistake an archive for a
   * database file.
   */
  archive: "/raft/archive",
  /** A Portal extension, which takes a MsgSnap without a file. Status 404 asks for the file. */
  invitation: "/raft/invitation",
  /** A Portal extension, from which a damaged or lagging member downloads a database. */
  database: "/raft/database",
  /** A Portal extension, from which a damaged member fetches the changes that it cannot read. */
  history: "/raft/history",
  streamPrefix: "/raft/stream/",
} as const;

/**
 * A member sends this header on its stream requests to advertise the archive format that it accepts
 * as a snapshot.
 */
export const archiveHeader = { name: "x-portal-archive", value: "2" } as const;

/**
 * A member sends this header on its stream requests to advertise that it answers
 * `MessageType.appliedPoll`.
 */
export const pollHeader = { name: "x-portal-poll", value: "1" } as const;

/** A member sends this header on its stream requests to advertise `MessageType.forward`. */
export const forwardHeader = { name: "x-portal-forward", value: "1" } as const;

/** A member sends this header on its stream requests to advertise `MessageType.forwardScreened`. */
export const screenHeader = { name: "x-portal-screen", value: "1" } as const;

/** A member sends this header on its stream requests to advertise `MessageType.healthReport`. */
export const healthHeader = { name: "x-portal-health", value: "1" } as const;

/**
 * The oldest etcd with which this member exchanges Raft messages. Both sides enforce it. etcd 3.4
 * panics on the entries that publish a member, set the cluster version or ask for the auth status.
 */
export const minClusterVersion = "3.5.0";

export const rejections = {
  version: "incompatible version",
  cluster: "cluster ID mismatch",
} as const;

/** The identity that a member sends with every request. */
export interface PeerIdentity {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /**
   * The member's advertised peer URLs. They let a receiver that does not know the member yet reply
   * to it.
   */
  readonly peerUrls: readonly string[];
  /** The etcd version that the member reports, such as "3.7.3". */
  readonly serverVersion: string;
}

export function formatId(id: bigint): string {
  return id.toString(16);
}

/**
 * Parses a member or cluster id. Returns undefined if the text is not a 64-bit hexadecimal number.
 */
export function parseId(text: string | undefined): bigint | undefined {
  if (text === undefined || !/^[0-9a-fA-F]{1,16}$/.test(text)) return undefined;
  return BigInt(`0x${text}`);
}

export function identityHeaders(identity: PeerIdentity): Record<string, string> {
  return {
    "X-Server-From": formatId(identity.memberId),
    "X-Server-Version": identity.serverVersion,
    "X-Min-Cluster-Version": minClusterVersion,
    "X-Etcd-Cluster-ID": formatId(identity.clusterId),
    "X-PeerURLs": identity.peerUrls.join(","),
  };
}

/**
 * Checks the sender's version and cluster id. Returns the text of the 412 reply, or undefined if
 * the sender is compatible.
 */
export function incompatibility(
  headers: IncomingHttpHeaders,
  identity: PeerIdentity,
): string | undefined {
  const remote = parseVersion(header(headers, "x-server-version"));
  const minRemote = parseVersion(header(headers, "x-min-cluster-version"));
  const own = parseVersion(identity.serverVersion);
  if (remote === undefined || minRemote === undefined || own === undefined)
    return rejections.version;
  if (remote < minSupportedVersion || minRemote > own) return rejections.version;
  const clusterId = header(headers, "x-etcd-cluster-id");
  return clusterId === formatId(identity.clusterId) ? undefined : rejections.cluster;
}

/** Returns whether the peer's version supports the stream types that this member reads. */
export function hasStreams(headers: IncomingHttpHeaders): boolean {
  return (parseVersion(header(headers, "x-server-version")) ?? 0) >= versionNumber(2, 1);
}

export function header(headers: IncomingHttpHeaders, name: string): string | undefined {
  const value = headers[name];
  return Array.isArray(value) ? value[0] : value;
}

const minSupportedVersion = versionNumber(3, 5);

function versionNumber(major: number, minor: number): number {
  return major * 100_000 + minor;
}

/**
 * Parses the major and minor version into one comparable number. A missing version means 2.0, which
 * sent no version header.
 */
function parseVersion(text: string | undefined): number | undefined {
  const match = /^(\d{1,4})\.(\d{1,4})\.\d/.exec(
    text === undefined || text === "" ? "2.0.0" : text,
  );
  return match === null ? undefined : versionNumber(Number(match[1]), Number(match[2]));
}
