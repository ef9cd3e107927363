// The settings of one member, typed and checked: what the rest of the server reads. Nothing outside this folder knows
// how a setting was spelled.

import type { AuthTokenSettings } from "./auth-token.ts";
import type { DiscoverySettings } from "./discovery-settings.ts";
import type { FlagValues } from "./flags/flag-table.ts";
import type { ClusterMember } from "./initial-cluster.ts";
import type { LimitSettings } from "./limit-settings.ts";
import type { ListenUrl } from "./listen-url.ts";
import type { LogSettings } from "./log-settings.ts";
import type { TracingSettings } from "./tracing-settings.ts";
import type { UpkeepSettings } from "./upkeep-settings.ts";

/** Which command runs: Portal's own, or the stand-in for etcd's binary. */
export type Program = "portal" | "etcd";

/** Where TLS for clients comes from; see tls.ts. */
export interface TlsSettings {
  readonly certFile: string;
  readonly keyFile: string;
  readonly trustedCaFile: string;
  readonly crlFile: string;
  readonly clientCertAuth: boolean;
  /** A client's certificate must carry one of these names; empty lets all in. */
  readonly allowedHostnames: readonly string[];
  /** A certificate must carry one of these as its common name; empty lets all in. */
  readonly allowedCommonNames: readonly string[];
  readonly autoTls: boolean;
  readonly selfSignedValidityYears: number;
  readonly cipherSuites: readonly string[];
  readonly minVersion: "" | "TLS1.2" | "TLS1.3";
  readonly maxVersion: "" | "TLS1.2" | "TLS1.3";
  /** Shown when this member calls others; empty: the certificate of the server. */
  readonly clientCertFile: string;
  readonly clientKeyFile: string;
}

/** Where TLS between members comes from; see peer-tls.ts. The names are those of other members. */
export interface PeerTlsSettings extends TlsSettings {
  /** Do not compare where a member comes from with the names in its certificate. */
  readonly skipAddressCheck: boolean;
}

export interface AuthSettings {
  readonly token: AuthTokenSettings;
  /** For which a simple token that is not used stays valid. */
  readonly tokenTtlMs: number;
  readonly bcryptCost: number;
}

export interface ServerConfig {
  readonly program: Program;
  readonly name: string;
  readonly dataDir: string;
  /** Where the log lies; undefined: in the data directory. */
  readonly walDir: string | undefined;

  readonly listenClientUrls: readonly ListenUrl[];
  readonly listenClientHttpUrls: readonly ListenUrl[];
  readonly listenMetricsUrls: readonly ListenUrl[];
  readonly listenPeerUrls: readonly ListenUrl[];
  readonly listenNativeUrls: readonly ListenUrl[];
  /** False where nobody asked for the native protocol: it is served if its port is free. */
  readonly listensForNativeOnPurpose: boolean;
  /** False where the addresses for members are the default, which nobody may ever need. */
  readonly listensForPeersOnPurpose: boolean;
  readonly advertiseClientUrls: readonly string[];
  readonly advertisePeerUrls: readonly string[];
  /** Where connections to other members begin; undefined: as the system chooses. */
  readonly peerLocalAddress: string | undefined;
  readonly initialCluster: readonly ClusterMember[];
  readonly initialClusterToken: string;
  /** Where a new cluster's members find each other, when --initial-cluster does not name them. */
  readonly discovery: DiscoverySettings | undefined;
  readonly initialClusterState: "new" | "existing";
  /** Go on as the only member, with what is on disk. */
  readonly forceNewCluster: boolean;
  /** Refuse changes of members that would lose the quorum. */
  readonly strictReconfigCheck: boolean;
  readonly maxLearners: number;

  readonly heartbeatIntervalMs: number;
  readonly electionTimeoutMs: number;
  readonly preVote: boolean;
  readonly readMode: FlagValues["read-mode"];
  /** Whether a member that is connected begins its first election sooner. */
  readonly initialElectionTickAdvance: boolean;
  readonly snapshotCount: number;
  /** Log files that stay although nothing needs them; 0: all. */
  readonly maxWals: number;
  readonly snapshotCatchupEntries: number;

  /** Infinity when there is no limit. */
  readonly quotaBackendBytes: number;
  readonly backendBatchIntervalMs: number;
  readonly backendBatchLimit: number;
  readonly unsafeNoFsync: boolean;

  readonly maxTxnOps: number;
  readonly maxRequestBytes: number;
  readonly maxConcurrentStreams: number;
  readonly keepaliveMinTimeMs: number;
  /** 0: never. */
  readonly keepaliveIntervalMs: number;
  readonly keepaliveTimeoutMs: number;
  readonly watchProgressNotifyIntervalMs: number;
  readonly corsOrigins: readonly string[];
  readonly hostWhitelist: readonly string[];
  /** Serve the JSON gateway. */
  readonly enableGrpcGateway: boolean;
  /** Undefined: no traces. */
  readonly tracing: TracingSettings | undefined;
  /** Serve profiles of the process. */
  readonly enablePprof: boolean;
  readonly extensiveMetrics: boolean;

  readonly tls: TlsSettings;
  readonly peerTls: PeerTlsSettings;
  readonly auth: AuthSettings;
  readonly log: LogSettings;
  readonly upkeep: UpkeepSettings;
  readonly ioThreads: number;
  readonly limits: LimitSettings;
}
