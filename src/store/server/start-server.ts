// Starts a server by wiring all of its components together. It listens on every address, opens
// the member's data directory and waits until it serves. replica-host.ts attaches the services, and
// member-gate.ts defines what the member answers along the way.

import { uptime } from "node:os";
import { join } from "node:path";
import { orAborted } from "../../base/async/abort.ts";
import { closeAll } from "../../base/async/close-all.ts";
import { hasNativeCrc32c } from "../../base/encoding/crc32c.ts";
import type { Logger } from "../../base/log/logger.ts";
import { type Disk, systemDisk } from "../../io/disk/disk.ts";
import { DiskMonitor } from "../../io/disk/disk-monitor.ts";
import { DiskReserve } from "../../io/disk/disk-reserve.ts";
import { diskWithoutSync } from "../../io/disk/disk-without-sync.ts";
import { monitoredDisk } from "../../io/disk/monitored-disk.ts";
import { lockDirectory } from "../../io/lock/directory-lock.ts";
import { procTable } from "../../io/process/proc-table.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { realDateNow } from "../../io/time/real-date.ts";
import { suspendAwareClock } from "../../io/time/suspend-aware-clock.ts";
import type { LocalConnection } from "../../rpc/grpc/local-connection.ts";
import type { ServerInterceptor } from "../../rpc/grpc/server-types.ts";
import type { DiscoverySettings } from "../config/discovery-settings.ts";
import { recordCompaction } from "../config/embedded-compaction.ts";
import type { FlagTexts } from "../config/flags/flag-table.ts";
import { LimitsFile } from "../config/limits-file.ts";
import type { ListenUrl } from "../config/listen-url.ts";
import { requestTimeoutOf, type ServerConfig } from "../config/server-config.ts";
import { ServerTls } from "../config/tls/server-tls.ts";
import { refuseOlderMember } from "../member/compat/format-one.ts";
import type { Registry } from "../member/membership/discovery.ts";
import type { MemberDependencies, MemberOptions } from "../member/open-member.ts";
import { openRepairingMember, type RepairingMember } from "../member/repairing-member.ts";
import { announceCertificates } from "./announce-certificates.ts";
import { withBootstrapLookups } from "./bootstrap-lookups.ts";
import { ClientListeners } from "./client-listeners.ts";
import { DatabaseFileLock } from "./database-file-lock.ts";
import { GatedServices } from "./gated-services.ts";
import { MemberAudit } from "./member-audit.ts";
import { readTokenKeys } from "./member-auth.ts";
import { reportMissingAddon } from "./missing-addon.ts";
import { type PeerExtension, PeerNetwork } from "./peer-network.ts";
import { ReplicaHost } from "./replica-host.ts";

export interface RunningServer {
  /** Client URLs, with the ports that were actually bound. */
  readonly clientUrls: readonly string[];
  /** URLs that serve the native protocol, such as "tcp://127.0.0.1:2378". The list may be empty. */
  readonly nativeUrls: readonly string[];
  /**
   * Rejects if the member fails permanently, or with a MemberRemovedError if the cluster removes
   * it. It never resolves.
   */
  readonly failure: Promise<never>;
  /** Connects a client in this process. A server that an older copy of the package started lacks it. */
  readonly connect?: () => LocalConnection;
  /** Runs the checks of /readyz, and resolves to those that fail. */
  failedChecks(): Promise<readonly string[]>;
  /** Drains the calls in flight, flushes the data and closes the member. */
  close(): Promise<void>;
}

export interface StartOptions {
  /** Keeps all data in memory and does not touch the data directory. */
  readonly memory?: boolean;
  /**
   * True if the member is embedded in another program. It then listens for peers only if the
   * settings require it, and serves no key that expired while it was closed.
   */
  readonly embedded?: boolean;
  /** An embedded member's flags. Those for compaction are recorded in its data directory. */
  readonly texts?: FlagTexts;
  /** Connects to the discovery service. It is required if discovery is configured. */
  readonly openRegistry?: (settings: DiscoverySettings) => Promise<Registry>;
  /** Aborts the start. Without it, a member that cannot reach a quorum waits indefinitely. */
  readonly signal?: AbortSignal;
  /** Additional gRPC interceptors, which run before the member's own guards. */
  readonly interceptors?: readonly ServerInterceptor[];
  readonly peerExtension?: PeerExtension;
  /** Receives the monitor of the member's disk, before the first operation on that disk. */
  readonly onDiskMonitor?: ((monitor: DiskMonitor) => void) | undefined;
  readonly clock?: Clock;
  readonly uptimeMs?: () => number;
}

const sharingRemedy =
  "To share the store, call Portal.start in one process, such as the primary of node:cluster, and use new Client(portal.endpoints) in the others. Otherwise stop that process, or choose another dataDir.";
const drainMs = 5000;
const mebibyte = 1024 * 1024;
/**
 * Maximum size of the applied entries kept in memory for slow followers, regardless of their
 * number.
 */
const maxKeptLogBytes = 64 * mebibyte;

/**
 * Resolves when the member is serving clients. If the start fails, it closes everything that it
 * opened and rejects.
 */
export async function startServer(
  config: ServerConfig,
  log: Logger,
  options: StartOptions = {},
): Promise<RunningServer> {
  const tokenKeys = readTokenKeys(config);
  const limitsFile =
    config.limitsFile === "" ? undefined : await LimitsFile.load(config.limitsFile);
  const tls = await loadTls(config, log.named("api/server"));
  if (!hasNativeCrc32c) reportMissingAddon("@node-rs/crc32", log);
  // Leases and tokens must expire even while the machine is suspended. All components share this
  // clock because they compare timestamps.
  const clock = options.clock ?? suspendAwareClock({ ...systemClock, wallNow: realDateNow });
  const slowMs = config.member.electionTimeoutMs;
  const diskMonitor = new DiskMonitor({ slowMs }, { clock, logger: log });
  options.onDiskMonitor?.(diskMonitor);
  const plainDisk = config.unsafeNoFsync ? diskWithoutSync(systemDisk) : systemDisk;
  const fileLock = new DatabaseFileLock(config.dataDir, monitoredDisk(plainDisk, diskMonitor));
  const { disk } = fileLock;
  const gated = new GatedServices(config, diskMonitor);
  const { gate } = gated;
  const listeners = new ClientListeners(config, gated, tls, log);
  const network = await openPeerNetwork(config, disk, log, clock, options);
  const audit = config.audit && new MemberAudit(config.audit, config.member.name, log, clock);
  let clientUrls: readonly string[] = [];
  let nativeUrls: readonly string[] = [];
  // The listeners open once the directory is locked, so that a second process reports the lock and
  // not the port. They open before the data, because its conversion is irreversible and a start
  // that is bound to fail must not begin one.
  const beforeOpening = async () => {
    if (!options.memory) await refuseOlderMember(config.dataDir);
    if (!options.memory) await fileLock.acquire(log.named("api/server"), options.signal);
    await audit?.open();
    clientUrls = await listeners.open();
    nativeUrls = await listeners.openNative();
  };
  const { openRegistry, signal, peerExtension, interceptors = [] } = options;
  const member = memberOptions(config, options.memory === true);
  const host = new ReplicaHost(config, {
    ...{ member, gated, listeners, network, peerExtension },
    ...{ gate, log, clock, tokenKeys, interceptors, limitsFile, auditLog: audit?.log, samples: [] },
    isEmbedded: options.embedded === true,
    advertisedUrls: () =>
      config.advertiseClientUrls.map((url) => withRealPort(url, config, clientUrls)),
  });
  const serving = new Promise<void>((resolve) =>
    gate.subscribe(() => gate.serves("call") && resolve()),
  );
  const dependencies: MemberDependencies = {
    clock,
    uptimeMs: options.uptimeMs ?? (() => uptime() * 1000),
    disk,
    diskMonitor,
    reserve: new DiskReserve(join(config.dataDir, "member", "reserve"), disk),
    logger: log,
    repairStatus: gate.repairStatus,
    beforeOpening,
    signal,
    trace: (line) => log.named("raft/raw-node").info(line),
    ...(config.featureGates.enabled.has("InitialCorruptCheck") && {
      checkData: (replica) => host.createMaintenance(replica).checkBeforeServing(),
    }),
    ...(options.embedded && {
      // Other systems have no /proc. A reboot then shows only as a lower uptime.
      bootId: await procTable.bootId().catch(() => ""),
      lockFolder: (folder, inner) => lockDirectory(folder, inner, sharingRemedy),
    }),
    ...network?.dependencies,
  };
  let running: RepairingMember | undefined;
  const expiryLog = announceCertificates(gate, listeners, network, log);
  const close = async () => {
    expiryLog.close();
    await Promise.all([host.stop(), listeners.close(drainMs)]);
    await closeAll(
      () => running?.close(),
      () => audit?.close(),
      () => fileLock.release(),
      () => network?.close(),
    );
  };
  try {
    if (options.memory) await beforeOpening();
    running = await withBootstrapLookups(
      config,
      { log, network, openRegistry, signal },
      (lookups) => openRepairingMember(member, { ...dependencies, ...lookups }, host),
    );
    const { failure } = host;
    const started = Promise.race([failure, serving]);
    await (signal ? orAborted(started, signal) : started);
    await recordFlags(config, disk, log, options);
    const failedChecks = () => host.failedChecks();
    return {
      clientUrls,
      nativeUrls,
      failure,
      failedChecks,
      connect: listeners.local.connect,
      close,
    };
  } catch (error) {
    await close();
    throw error;
  }
}

/** Never rejects, because a member must also start on a full disk. The next start tries again. */
async function recordFlags(
  { dataDir }: ServerConfig,
  disk: Disk,
  log: Logger,
  { texts, memory }: StartOptions,
): Promise<void> {
  if (!texts || memory) return;
  await recordCompaction(disk, dataDir, texts).catch((error: unknown) =>
    log.named("api/server").warn("cannot record the compaction flags", { error }),
  );
}

async function loadTls(config: ServerConfig, log: Logger): Promise<ServerTls | undefined> {
  const tls = await ServerTls.load(config);
  if (tls?.generatedCertificate !== undefined)
    log.warn("generated a self-signed certificate", { file: tls.generatedCertificate });
  return tls;
}

/**
 * Opens the peer listeners. Returns undefined for a single member with default peer URLs if it is
 * embedded or in memory, or if the port is in use.
 */
async function openPeerNetwork(
  config: ServerConfig,
  disk: Disk,
  log: Logger,
  clock: Clock,
  { memory, embedded, peerExtension }: StartOptions,
): Promise<PeerNetwork | undefined> {
  const needsPeers =
    peerExtension !== undefined ||
    config.requiresPeerListener ||
    config.srvDiscovery !== undefined ||
    config.member.initialCluster.length > 1 ||
    config.member.clusterState === "existing";
  if (!needsPeers && (memory || embedded)) return undefined;
  try {
    return await PeerNetwork.open(config, disk, log, clock, peerExtension);
  } catch (error) {
    if (needsPeers || (error as NodeJS.ErrnoException).code !== "EADDRINUSE") throw error;
    const urls = config.listenPeerUrls.map((one) => one.url).join(", ");
    log
      .named("api/server")
      .warn(`${urls} is in use, so no other member can join this one; see --listen-peer-urls`);
    return undefined;
  }
}

/** Adds the options that no flag of the member's group sets. */
function memberOptions(config: ServerConfig, memory: boolean): MemberOptions {
  return {
    ...config.member,
    dataDir: memory ? undefined : config.dataDir,
    maxRequestBytes: config.kv.maxRequestBytes,
    requestTimeoutMs: requestTimeoutOf(config),
    keptBytes: maxKeptLogBytes,
    cachedLogBytes: memory ? maxKeptLogBytes : mebibyte,
    leaseCheckpointIntervalMs: 5 * 60 * 1000,
    maxPendingProposals: 100_000,
    maxPendingBytes: 256 * mebibyte,
    flushBytes: 8 * mebibyte,
  };
}

/** Replaces port 0 in an advertised URL with the port that the matching listener bound. */
function withRealPort(url: string, config: ServerConfig, clientUrls: readonly string[]): string {
  const at = config.listenClientUrls.findIndex((listen: ListenUrl) => listen.url === url);
  return at >= 0 && url.endsWith(":0") ? (clientUrls[at] ?? url) : url;
}
