// Type declarations for cluster.mjs and peer-network.mjs.

import type { EtcdClient } from "./etcd-client.mjs";
import type { ExitResult } from "./servers.mjs";

export type MemberKind = "portal" | "etcd" | "released";

export interface ClusterOptions {
  /** The kind of each member. */
  readonly kinds: readonly MemberKind[];
  /** Path of the etcd binary. Required if any kind is "etcd". */
  readonly etcdBinary?: string;
  /** The command that starts a Portal member, instead of `bin/portal server`. */
  readonly portalCommand?: readonly string[];
  /** The command that starts a member of an earlier release. Required if any kind is "released". */
  readonly releasedCommand?: readonly string[];
  /** If true, each member keeps its data on a `LoopDisk` of its own. */
  readonly hasLoopDisks?: boolean;
  /** Receives every line that a member logs. */
  readonly onLine?: (member: Member, line: string) => void;
  /** Extra flags for every member, appended after the common ones. */
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** If false, members connect to each other directly and network rules have no effect. */
  readonly hasProxies?: boolean;
}

export interface LinkRule {
  readonly mode?: "open" | "hold" | "drop" | "cut";
  readonly delayMs?: number;
  readonly jitterMs?: number;
  readonly bytesPerSecond?: number;
  readonly maxBytes?: number;
}

export interface PeerNetwork {
  setRule(from: string, to: string, rule: LinkRule): void;
  separate(a: string, b: string, mode?: LinkRule["mode"]): void;
  partition(groups: readonly (readonly string[])[], mode?: LinkRule["mode"]): void;
  identifyProcesses(members: readonly Member[]): Promise<void>;
  heal(): void;
}

export interface Member {
  readonly name: string;
  readonly kind: MemberKind;
  readonly id: bigint;
  readonly pid: number | undefined;
  readonly endpoint: string;
  readonly peerUrl: string;
  readonly dataDir: string;
  readonly isRunning: boolean;
  readonly isPaused: boolean;
  readonly output: string;
  readonly lastExit: (ExitResult & { readonly output: string }) | undefined;
  readonly client: EtcdClient;
  start(options?: {
    readonly state?: "new" | "existing";
    readonly env?: Readonly<Record<string, string>>;
    readonly args?: readonly string[];
    readonly wait?: boolean;
    readonly isLearner?: boolean;
  }): Promise<void>;
  waitUntilHealthy(timeoutMs?: number): Promise<void>;
  tryStatus(): Promise<MemberStatus | undefined>;
  readonly hasFailpoints: boolean;
  setFailpoint(name: string, term: string): Promise<void>;
  pause(): void;
  resume(): void;
  kill(): Promise<void>;
  terminate(): Promise<ExitResult | undefined>;
}

export interface MemberStatus {
  readonly leader: bigint;
  readonly raftTerm: number;
  readonly raftIndex: number;
  readonly raftAppliedIndex: number;
  readonly dbSize: number;
}

export interface StoreHash {
  readonly hash: number;
  readonly compactRevision: number;
  readonly revision: number;
}

export interface Cluster {
  readonly members: readonly Member[];
  readonly running: readonly Member[];
  readonly network: PeerNetwork;
  readonly names: readonly string[];
  readonly endpoints: readonly string[];
  leader(timeoutMs?: number): Promise<Member>;
  follower(): Promise<Member>;
  waitUntilHealthy(timeoutMs?: number): Promise<void>;
  hashes(): Promise<StoreHash[]>;
  replace(member: Member): Promise<void>;
  grow(
    kind: MemberKind,
    options?: {
      readonly isLearner?: boolean;
      readonly wait?: boolean;
      readonly args?: readonly string[];
    },
  ): Promise<Member>;
  shrink(member: Member): Promise<void>;
  stop(): Promise<void>;
}

export function startCluster(options: ClusterOptions): Promise<Cluster>;
