// A member's listeners and dialer for peer traffic. The listeners open before the member does, so
// that other members get a prompt answer while this one bootstraps. The Raft transport and the HTTP
// endpoints are attached once they exist.

import type { Logger } from "../../base/log/logger.ts";
import { Random } from "../../base/random.ts";
import { serverVersion } from "../../base/versions.ts";
import type { Disk } from "../../io/disk/disk.ts";
import { systemHostNames } from "../../io/dns/host-names.ts";
import type { HttpReply } from "../../io/net/http-exchange.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import type { CertificateReport } from "../../wire/certificate-report.ts";
import type { PostToPeer } from "../api/auth/login-relay.ts";
import { PeerEndpoints, type PeerEndpointsSource } from "../api/http/peer-endpoints.ts";
import { FileReloader } from "../config/file-reloader.ts";
import type { ListenUrl } from "../config/listen-url.ts";
import type { ServerConfig } from "../config/server-config.ts";
import { PeerTls } from "../config/tls/peer-tls.ts";
import type { MemberDependencies, TransportIdentity } from "../member/open-member.ts";
import type { Replica } from "../member/replica/replica.ts";
import { HttpPeerClient } from "../peer/peer-client.ts";
import { peerLimitsFor } from "../peer/peer-context.ts";
import { PeerDialer } from "../peer/peer-dialer.ts";
import {
  type PeerHttpHandler,
  type PeerHttpReply,
  PeerListener,
  type PeerListenTls,
} from "../peer/peer-listener.ts";
import type { PeerMetrics } from "../peer/peer-metrics.ts";
import { requestPeer } from "../peer/peer-request.ts";
import { PeerServer } from "../peer/peer-server.ts";
import { PeerTransport } from "../peer/peer-transport.ts";
import { bindTarget } from "./bind-target.ts";
import { kindOfPeerPath, type MemberGate } from "./member-gate.ts";

const startingResponse: PeerHttpReply = {
  status: 503,
  headers: { "content-type": "text/plain; charset=utf-8" },
  body: "the member is starting\n",
};

/** Lets the program that runs a member exchange its own state over the peer connections. */
export interface PeerExtension {
  /** The path of an additional GET endpoint, which is served even before the member is open. */
  readonly path: string;
  answer(): Promise<PeerHttpReply>;
  /** Called before the member contacts any peer. If it throws, the start fails with that error. */
  readonly checkIdentity?: ((identity: TransportIdentity) => void) | undefined;
  /**
   * Called for each replica, at the start and after a repair, which can be long before a quorum.
   * Clients are served only after it has resolved. The replica may close without waiting for it.
   */
  onOpened?(replica: Replica, network: PeerNetwork): Promise<void>;
  /** Like `onOpened`, but called when the replica has caught up. `ended` aborts when it closes. */
  onCaughtUp?(network: PeerNetwork, ended: AbortSignal): Promise<void>;
}

export class PeerNetwork {
  readonly #config: ServerConfig;
  readonly #disk: Disk;
  readonly #log: Logger;
  readonly #listeners: { readonly listener: PeerListener; readonly secure: boolean }[] = [];
  readonly #clock: Clock;
  readonly #dialer: PeerDialer;
  readonly #client: HttpPeerClient;
  #tls: PeerTls;
  #serverName: string | undefined;
  #extension: PeerExtension | undefined;
  #transport: PeerTransport | undefined;
  #endpoints: PeerHttpHandler | undefined;
  #certificates: FileReloader<PeerTls> | undefined;

  private constructor(config: ServerConfig, tls: PeerTls, disk: Disk, log: Logger, clock: Clock) {
    this.#clock = clock;
    this.#config = config;
    this.#disk = disk;
    this.#log = log;
    this.#tls = tls;
    this.#dialer = new PeerDialer(
      clock,
      peerLimitsFor(config.member.electionTimeoutMs).dialTimeoutMs,
      tls.client,
      config.peerLocalAddress,
    );
    this.#client = new HttpPeerClient(this.#dialer);
  }

  /**
   * Listens on every peer URL. On the first failure, it closes the listeners opened so far and
   * rejects.
   */
  static async open(
    config: ServerConfig,
    disk: Disk,
    log: Logger,
    clock = systemClock,
    extension?: PeerExtension,
  ): Promise<PeerNetwork> {
    const tls = await PeerTls.load(config);
    if (tls.generatedCertificate !== undefined) {
      log
        .named("api/server")
        .warn("generated a self-signed certificate", { file: tls.generatedCertificate });
    }
    if (tls.unusableCertificate !== undefined) {
      const text =
        "the certificate has the same subject as the CA that signed it, so other members will reject it as self-signed. " +
        "Reissue it with a different subject or with an authority key identifier";
      log.named("api/server").warn(text, { file: tls.unusableCertificate });
    }
    const network = new PeerNetwork(config, tls, disk, log, clock);
    network.#extension = extension;
    try {
      for (const url of config.listenPeerUrls) await network.#listen(url);
      network.#watchCertificates();
    } catch (error) {
      await network.close();
      throw error;
    }
    return network;
  }

  /** The network dependencies that `openMember` needs. */
  get dependencies(): Pick<MemberDependencies, "createTransport" | "peerClient"> {
    return {
      createTransport: (facts) => this.#createTransport(facts),
      peerClient: this.#client,
    };
  }

  /** The listen URLs, with the ports that were actually bound. */
  get urls(): readonly string[] {
    return this.#config.listenPeerUrls.map(({ url }, i) =>
      url.replace(/:0$/, `:${this.#listeners[i]?.listener.port ?? 0}`),
    );
  }

  /** The certificates that new connections use. */
  get certificates(): readonly CertificateReport[] {
    return this.#tls.certificates;
  }

  /** Reloads the certificates at once if their files have changed. */
  checkCertificates(): void {
    this.#certificates?.check();
  }

  get metrics(): PeerMetrics | undefined {
    return this.#transport?.metrics;
  }

  /** Returns the ids of the peers that this member has reached, but that have not connected to it. */
  outboundOnlyPeers(): readonly bigint[] {
    return this.#transport?.outboundOnlyPeers() ?? [];
  }

  /** Verifies the other members' certificates against `name` instead of the hosts in their URLs. */
  expectServerName(name: string): void {
    this.#serverName = name.replace(/\.$/, "");
    this.#useCertificates(this.#tls);
  }

  /** Starts serving the peer HTTP endpoints that `gate` allows. The others respond with 503. */
  serveHttp(source: PeerEndpointsSource, gate: MemberGate): void {
    const { answer } = new PeerEndpoints(source);
    const endpoints: PeerHttpHandler = async (request) => {
      if (!gate.serves(kindOfPeerPath(request.path))) return startingResponse;
      const reply = await answer(request);
      // A repair may have begun meanwhile.
      return this.#endpoints === endpoints ? reply : startingResponse;
    };
    this.#endpoints = endpoints;
  }

  /** Releases the replica that `serveHttp` was given. */
  suspendHttp(): void {
    this.#endpoints = undefined;
  }

  /** Sends a GET request to a peer URL. Rejects if there is no reply in time. */
  get(url: string, path: string, timeoutMs: number): Promise<HttpReply> {
    return requestPeer(this.#dialer, url, { method: "GET", path, timeoutMs });
  }

  readonly post: PostToPeer = (url, path, body, timeoutMs) =>
    requestPeer(this.#dialer, url, { method: "POST", path, body, timeoutMs });

  /** Closes the listeners and the dialer. The member owns the transport and closes it. */
  async close(): Promise<void> {
    this.#certificates?.close();
    await Promise.all(this.#listeners.map(({ listener }) => listener.close()));
    this.#dialer.close();
  }

  readonly #httpHandler: PeerHttpHandler = (request) => {
    if (request.method === "GET" && request.path === this.#extension?.path)
      return this.#extension.answer();
    return this.#endpoints?.(request) ?? startingResponse;
  };

  async #listen(url: ListenUrl): Promise<void> {
    const { target, secure } = url;
    const options = {
      tls: secure ? this.#listenTls() : undefined,
      server: undefined,
      httpHandler: this.#httpHandler,
      log: this.#log,
    };
    const listener = await bindTarget(target, this.#config, (address) =>
      PeerListener.open({ ...address, ...options }),
    );
    this.#listeners.push({ listener, secure });
  }

  #dialTls(): PeerTls["client"] {
    const servername = this.#serverName;
    return servername === undefined ? this.#tls.client : { ...this.#tls.client, servername };
  }

  #listenTls(): PeerListenTls | undefined {
    const tls = this.#tls;
    if (tls.server === undefined) return undefined;
    return {
      options: tls.server,
      onHandshake: () => this.#certificates?.check(),
      refuses: (certificate, address) => tls.rejectionReason(certificate, address, systemHostNames),
      mayAwaitDns: (certificate) => tls.isAllowedWildcard(certificate),
    };
  }

  #createTransport({ memberId, clusterId }: TransportIdentity): PeerTransport {
    this.#extension?.checkIdentity?.({ memberId, clusterId });
    const { peerUrls, electionTimeoutMs } = this.#config.member;
    const localAddress = this.#config.peerLocalAddress;
    const identity = { memberId, clusterId, peerUrls, serverVersion };
    const transport = new PeerTransport(
      { identity, tls: this.#dialTls(), localAddress, limits: peerLimitsFor(electionTimeoutMs) },
      {
        clock: this.#clock,
        disk: this.#disk,
        random: new Random(memberId ^ BigInt(Date.now())),
        log: this.#log,
      },
    );
    this.#transport = transport;
    const server = new PeerServer(transport);
    for (const { listener } of this.#listeners) listener.server = server;
    return transport;
  }

  /**
   * Applies changed certificates to new connections. If the new files are unusable, the old
   * certificates stay in effect.
   */
  #watchCertificates(): void {
    this.#certificates = new FileReloader(
      this.#tls,
      (fresh) => this.#useCertificates(fresh),
      systemClock,
      this.#log.named("peer/certificates"),
    );
  }

  #useCertificates(fresh: PeerTls): void {
    this.#tls = fresh;
    this.#dialer.setTls(this.#dialTls());
    this.#transport?.setTls(this.#dialTls());
    const tls = this.#listenTls();
    for (const { listener, secure } of this.#listeners) {
      if (secure && tls) listener.setTls(tls);
    }
  }
}
