// Bootstraps a member that has no data. It either founds a cluster with the members in
// --initial-cluster or joins a running one. The ids, the first log entries and the error messages
// match etcd's, so that Portal and etcd members can form one cluster.

import { firstMatch } from "../../../base/async/concurrently.ts";
import { Status } from "../../../base/status.ts";
import type { Member } from "../../../wire/generated/rpc.ts";
import { memberJson } from "../../../wire/member-json.ts";
import { firstReply, type PeerClient, type RemoteCluster } from "../../peer/peer-client.ts";
import { BootstrapError } from "./bootstrap-error.ts";
import { compareVersions, refuseOldMembers } from "./cluster-version.ts";
import { clusterIdOf, memberIdOf } from "./identity.ts";
import { describeUrlMismatch, sameUrls, sameUrlTexts } from "./same-urls.ts";

export interface NamedMember {
  readonly name: string;
  readonly peerUrls: readonly string[];
}

export interface BootstrapOptions {
  readonly name: string;
  /** The peer URLs that this member advertises. */
  readonly peerUrls: readonly string[];
  /** All initial members, including this one. */
  readonly initialCluster: readonly NamedMember[];
  readonly clusterState: "new" | "existing";
  readonly clusterToken: string;
  readonly maxLearners: number;
  readonly requestTimeoutMs: number;
  /** This server's etcd version, such as "3.7.3". */
  readonly version: string;
  /**
   * The member id in the existing WAL, if the member joined earlier but stopped before it received
   * an entry.
   */
  readonly joinedAs?: bigint | undefined;
}

export interface BootstrapDependencies {
  readonly peerClient: PeerClient;
  /** Resolves a host name to one address. Rejects if the name cannot be resolved. */
  readonly lookUpHost: (name: string) => Promise<string>;
  /**
   * Gets the initial members from a discovery service. If it is set, `initialCluster` lists only
   * this member.
   */
  readonly discover?: Discover | undefined;
  /**
   * Gets the members from DNS in place of `initialCluster`. Unlike `discover`, it also serves a
   * member that joins a running cluster.
   */
  readonly listMembers?: ListMembers | undefined;
}

export type ListMembers = (own: NamedMember) => Promise<readonly NamedMember[]>;

export type Discover = (own: NamedMember, id: bigint) => Promise<readonly NamedMember[]>;

/**
 * The identity and initial state of a new member. The two ids become the metadata of its empty WAL.
 */
export interface BootstrapState {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /**
   * The initial members of a new cluster, sorted by id, for `RawNode.bootstrap`. Empty when joining
   * an existing cluster.
   */
  readonly founders: readonly { readonly id: bigint; readonly context: Uint8Array }[];
  /** The members to connect to until the log provides the membership. Includes this member. */
  readonly members: readonly Member[];
  /** True if no peer could tell this founder whether it has run before. */
  readonly mayHaveRun?: boolean;
}

const lowestClusterVersion = "3.0.0";
/**
 * Timeout for asking the other initial members whether this member has already been bootstrapped.
 */
const bootstrapCheckTimeoutMs = 1000;
const minJoinTimeoutMs = 10_000;

/** Remedies for the failures below. */
const hints = {
  unknownName: "Set --name to one of the names in --initial-cluster.",
  urlMismatch: "This member's URLs in --initial-cluster must equal --initial-advertise-peer-urls.",
  duplicateUrl: "Each member needs peer URLs of its own.",
  alreadyBootstrapped:
    "This member has no data, but the cluster still lists it. Start it once with --rejoin.",
  unreachable:
    "Check that the other members are running and reachable at their URLs in --initial-cluster.",
  notAdded:
    "Run `portal member add` for this member first. --initial-cluster must then list all members as `portal member list` shows them.",
  incompatible:
    "The other members run a different version or cannot be reached. Check their /version endpoints.",
};

/**
 * Founds or joins a cluster. Rejects with a StatusError that has etcd's message if the flags are
 * invalid or conflict with the running cluster.
 */
export async function bootstrapMember(
  flags: BootstrapOptions,
  dependencies: BootstrapDependencies,
): Promise<BootstrapState> {
  const { name, peerUrls } = flags;
  const listed = await dependencies.listMembers?.({ name, peerUrls });
  const options = { ...flags, initialCluster: listed ?? flags.initialCluster };
  if (options.clusterState === "existing") return joinCluster(options, dependencies);
  return createCluster(options, dependencies);
}

/** The options that determine a new cluster's identity. Restoring a backup uses them too. */
export type NewClusterOptions = Pick<
  BootstrapOptions,
  "name" | "peerUrls" | "initialCluster" | "clusterToken"
>;

/**
 * Computes the initial state of a new cluster from the flags. Rejects with a StatusError if the
 * flags contradict each other.
 */
export async function newClusterState(
  options: NewClusterOptions,
  lookUpHost: BootstrapDependencies["lookUpHost"],
): Promise<BootstrapState> {
  const own = ownMember(options);
  await checkAdvertisedUrls(options, own, lookUpHost);
  checkDuplicateUrls(options.initialCluster);
  const members = initialMembers(options);
  const local = members.find((member) => member.name === options.name) as Member;
  return {
    memberId: local.ID,
    clusterId: clusterIdOf(members.map((member) => member.ID)),
    founders: members.map((member) => ({
      id: member.ID,
      context: Buffer.from(memberJson(member)),
    })),
    members,
  };
}

async function createCluster(
  flags: BootstrapOptions,
  { peerClient, lookUpHost, discover }: BootstrapDependencies,
): Promise<BootstrapState> {
  let options = flags;
  if (discover !== undefined) {
    const own = ownMember(flags);
    const initialCluster = await discover(own, memberIdOf(own.peerUrls, flags.clusterToken));
    options = { ...flags, initialCluster };
  }
  const bootstrap = await newClusterState(options, lookUpHost);
  const { memberId, members } = bootstrap;
  const others = urlsOfOthers(members, options.name);
  const seen = await firstReply(others, (url) =>
    peerClient.members(url, bootstrapCheckTimeoutMs),
  ).catch(() => undefined);
  const before = seen?.members.find((member) => member.ID === memberId);
  if (before && before.clientURLs.length > 0) {
    throw new BootstrapError(
      `member ${memberId.toString(16)} has already been bootstrapped`,
      hints.alreadyBootstrapped,
    );
  }
  return before || others.length === 0 ? bootstrap : { ...bootstrap, mayHaveRun: true };
}

async function joinCluster(
  options: BootstrapOptions,
  { peerClient, lookUpHost }: BootstrapDependencies,
): Promise<BootstrapState> {
  ownMember(options);
  checkDuplicateUrls(options.initialCluster);
  const named = initialMembers(options);
  const others = urlsOfOthers(named, options.name);
  const timeoutMs = Math.max(minJoinTimeoutMs, options.requestTimeoutMs);
  const existing = await fetchCluster(others, timeoutMs, peerClient);
  // A member that has already joined skips the --initial-cluster check, because the membership may
  // have changed since then.
  const known = existing.members.find(({ ID }) => ID === options.joinedAs);
  const members = known ? existing.members : await assignIds(named, existing, lookUpHost);
  const local = known ?? (members.find((member) => member.name === options.name) as Member);
  const remotes = members.filter((member) => member !== local);
  if (!(await isCompatible(remotes, options, peerClient))) {
    throw new BootstrapError("incompatible with current running cluster", hints.incompatible);
  }
  const learners = existing.members.filter((member) => member.isLearner).length;
  if (learners > options.maxLearners) {
    throw new BootstrapError("membership: too many learner members in cluster");
  }
  return {
    memberId: local.ID,
    clusterId: existing.clusterId,
    founders: [],
    members: existing.members,
  };
}

async function fetchCluster(
  urls: readonly string[],
  timeoutMs: number,
  peerClient: PeerClient,
): Promise<RemoteCluster> {
  const prefix = "cannot fetch cluster info from peer urls:";
  let hasEmptyList = false;
  const ask = async (url: string) => {
    const cluster = await peerClient.members(url, timeoutMs);
    if (cluster.members.length > 0) return cluster;
    // This peer is joining or rejoining too, so the next one is asked.
    hasEmptyList = true;
    throw new Error(`${url} knows no members`);
  };
  return firstReply(urls, ask).catch(() => {
    if (hasEmptyList)
      throw new BootstrapError(
        `${prefix} failed to get raft cluster member(s) from the given URLs`,
      );
    throw new BootstrapError(
      `${prefix} could not retrieve cluster information from the given URLs`,
      hints.unreachable,
      Status.UNAVAILABLE,
    );
  });
}

/**
 * Returns the members from --initial-cluster with the ids that the running cluster assigned.
 * Members are matched by peer URL.
 */
async function assignIds(
  named: readonly Member[],
  existing: RemoteCluster,
  lookUpHost: BootstrapDependencies["lookUpHost"],
): Promise<Member[]> {
  const prefix = `error validating peerURLs ${describe(existing)}:`;
  if (named.length !== existing.members.length) {
    throw new BootstrapError(`${prefix} member count is unequal`, hints.notAdded);
  }
  const assigned: Member[] = [];
  for (const { ID, peerURLs } of existing.members) {
    // Identical URLs need no DNS lookup. The other comparisons run concurrently, because the lookup
    // for a dead member may hang.
    const match =
      named.find((candidate) => sameUrlTexts(peerURLs, candidate.peerURLs)) ??
      (await firstMatch(named, (candidate) => sameUrls(peerURLs, candidate.peerURLs, lookUpHost)));
    if (!match) {
      throw new BootstrapError(
        `${prefix} PeerURLs: no match found for existing member (${ID.toString(16)}, [${peerURLs.join(" ")}])`,
        hints.notAdded,
      );
    }
    assigned.push({ ...match, ID });
  }
  return assigned;
}

/**
 * Returns true if at least one member reports a cluster version that this server supports, and no
 * member reports an unsupported one. Rejects if a member runs an etcd that is too old.
 */
async function isCompatible(
  remotes: readonly Member[],
  options: BootstrapOptions,
  peerClient: PeerClient,
): Promise<boolean> {
  const { requestTimeoutMs: timeoutMs, version } = options;
  const versions = await Promise.all(
    remotes.map(({ peerURLs }) =>
      firstReply(peerURLs, (url) => peerClient.versions(url, timeoutMs)).catch(() => undefined),
    ),
  );
  refuseOldMembers(remotes, versions);
  const isDowngrading = await isDowngradeEnabled(remotes, timeoutMs, peerClient);
  const [major, minor] = version.split(".").map(Number) as [number, number];
  const highest = isDowngrading ? `${major}.${minor + 1}.0` : version;
  const lowest = isDowngrading ? highest : lowestClusterVersion;
  let agrees = false;
  for (const one of versions) {
    if (one === undefined) continue;
    const above = compareVersions(one.cluster, lowest);
    const below = compareVersions(one.cluster, highest);
    if (above === undefined || below === undefined) continue;
    if (above < 0 || below > 0) return false;
    agrees = true;
  }
  return agrees;
}

async function isDowngradeEnabled(
  remotes: readonly Member[],
  timeoutMs: number,
  peerClient: PeerClient,
): Promise<boolean> {
  for (const { peerURLs } of remotes) {
    try {
      return await firstReply(peerURLs, (url) => peerClient.downgradeEnabled(url, timeoutMs));
    } catch {
      // Try the next member.
    }
  }
  return false;
}

function ownMember({ name, initialCluster }: NewClusterOptions): NamedMember {
  const own = initialCluster.find((member) => member.name === name);
  if (own) return own;
  throw new BootstrapError(
    `couldn't find local name ${JSON.stringify(name)} in the initial cluster configuration`,
    hints.unknownName,
  );
}

/**
 * Rejects unless the advertised peer URLs equal this member's URLs in --initial-cluster, or resolve
 * to the same addresses.
 */
async function checkAdvertisedUrls(
  { name, peerUrls }: NewClusterOptions,
  own: NamedMember,
  lookUpHost: BootstrapDependencies["lookUpHost"],
): Promise<void> {
  const reason = await describeUrlMismatch([...peerUrls].sort(), own.peerUrls, lookUpHost);
  if (reason === undefined) return;
  const advertised = [...peerUrls].sort();
  const missing = own.peerUrls.filter((url) => !advertised.includes(url));
  if (missing.length > 0) {
    const urls = missing.map((url) => `${name}=${url}`).join(",");
    throw new BootstrapError(
      `--initial-cluster has ${urls} but missing from --initial-advertise-peer-urls=${advertised.join(",")} (${reason})`,
      hints.urlMismatch,
    );
  }
  const extra = advertised.filter((url) => !own.peerUrls.includes(url));
  // etcd's message repeats the advertised URLs here instead of the value of --initial-cluster.
  const advertisedPairs = advertised.map((url) => `${name}=${url}`).join(",");
  throw new BootstrapError(
    `--initial-advertise-peer-urls has ${extra.join(",")} but missing from --initial-cluster=${advertisedPairs}`,
    hints.urlMismatch,
  );
}

function checkDuplicateUrls(members: readonly NamedMember[]): void {
  const urls = members.flatMap((member) => member.peerUrls);
  if (new Set(urls).size === urls.length) return;
  const pairs = members.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`));
  throw new BootstrapError(
    `initial cluster ${pairs.sort().join(",")} has duplicate url`,
    hints.duplicateUrl,
  );
}

/** Returns the members of --initial-cluster with their ids, sorted by id. */
function initialMembers({ initialCluster, clusterToken }: NewClusterOptions): Member[] {
  return initialCluster
    .map(({ name, peerUrls }) => ({
      ID: memberIdOf(peerUrls, clusterToken),
      name,
      peerURLs: [...peerUrls].sort(),
      clientURLs: [],
      isLearner: false,
    }))
    .sort((a, b) => (a.ID < b.ID ? -1 : 1));
}

function urlsOfOthers(members: readonly Member[], name: string): string[] {
  return members
    .filter((member) => member.name !== name)
    .flatMap((member) => member.peerURLs)
    .sort();
}

function describe({ clusterId, members }: RemoteCluster): string {
  const list = members.map(
    ({ ID, name, peerURLs }) =>
      `${ID.toString(16)} ${name || "(unstarted)"} [${peerURLs.join(" ")}]`,
  );
  return `{ClusterID:${clusterId.toString(16)} Members:[${list.join(", ")}]}`;
}
