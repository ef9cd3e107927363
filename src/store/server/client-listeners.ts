// A member's client-facing listeners. Client URLs serve gRPC and HTTP, the HTTP and metrics URLs
// serve only HTTP, and the native protocol has its own addresses. A URL's scheme selects TLS, and
// certificates are reloaded when their files change.

import type { Logger } from "../../base/log/logger.ts";
import { type Network, systemNetwork } from "../../io/net/network.ts";
import { RejectionLog } from "../../io/net/rejection-log.ts";
import type { ThreadedNetwork } from "../../io/net/threads/threaded-network.ts";
import type { TlsRules } from "../../io/net/tls-accept.ts";
import { systemClock } from "../../io/time/clock.ts";
import { Keepalive, PingEnforcement } from "../../rpc/grpc/keepalive.ts";
import type { HttpHandler } from "../../rpc/http2/http-handler.ts";
import { type Listener, type ListenOptions, listen, notFound } from "../../rpc/http2/listener.ts";
import { etcdHeaderLimits } from "../../rpc/http2/options.ts";
import type { Http2Session } from "../../rpc/http2/types.ts";
import { NativeListener } from "../../rpc/native/native-listener.ts";
import type { CertificateReport } from "../../wire/certificate-report.ts";
import { repairReportPath } from "../../wire/repair-report.ts";
import { FileReloader } from "../config/file-reloader.ts";
import type { ListenUrl } from "../config/listen-url.ts";
import type { ServerConfig } from "../config/server-config.ts";
import type { ServerTls } from "../config/tls/server-tls.ts";
import { bindTarget } from "./bind-target.ts";
import type { GatedServices } from "./gated-services.ts";
import { holdingNetwork } from "./held-connections.ts";
import { LocalListener } from "./local-listener.ts";
import { maxMessageBytes } from "./member-grpc.ts";

export class ClientListeners {
  readonly local: LocalListener;
  readonly #config: ServerConfig;
  readonly #gated: GatedServices;
  readonly #log: Logger;
  readonly #tlsRules: TlsRules;
  readonly #listeners: {
    readonly listener: Pick<Listener, "setSecureContext" | "disconnect" | "close">;
    readonly secure: boolean;
  }[] = [];
  /** Undefined unless the listeners run on I/O threads. */
  #threads: ThreadedNetwork | undefined;
  #tls: ServerTls | undefined;
  #certificates: FileReloader<ServerTls> | undefined;

  constructor(config: ServerConfig, gated: GatedServices, tls: ServerTls | undefined, log: Logger) {
    this.#config = config;
    this.#gated = gated;
    this.local = new LocalListener(config.maxConcurrentStreams, gated);
    this.#tls = tls;
    this.#log = log.named("api/client-listeners");
    const message = "rejected connection on client endpoint";
    const rejections = new RejectionLog(this.#log, message, systemClock);
    this.#tlsRules = {
      onHandshake: () => this.#certificates?.check(),
      refuses: (certificate) => this.#tls?.rejectionReason(certificate),
      onRejected: (rejected) => rejections.report(rejected),
    };
  }

  /**
   * Opens the client, HTTP and metrics listeners. Resolves to the client URLs with their bound
   * ports, or rejects with the first failure.
   */
  async open(): Promise<readonly string[]> {
    const { listenClientUrls, listenClientHttpUrls, listenMetricsUrls, ioThreads } = this.#config;
    const { onGrpcStream, clientHttp, metricsHttp } = this.#gated;
    const servesHttp = listenClientHttpUrls.length === 0;
    // Tools know only the advertised client URLs, so those always serve the repair report.
    const onlyReport: HttpHandler = (request, reply) =>
      (request.path === repairReportPath ? clientHttp : notFound)(request, reply);
    if (ioThreads > 0) {
      const { ThreadedNetwork } = await import("../../io/net/threads/threaded-network.ts");
      this.#threads = new ThreadedNetwork(ioThreads);
    }
    const ports = new Map<ListenUrl, number>();
    for (const group of groupByAddress(listenClientUrls)) {
      const { port } = await this.#listen(group, {
        onGrpcStream,
        httpHandler: servesHttp ? clientHttp : onlyReport,
      });
      for (const url of group.urls) ports.set(url, port);
    }
    for (const group of groupByAddress(listenClientHttpUrls)) {
      await this.#listen(group, { httpHandler: clientHttp });
    }
    for (const group of groupByAddress(listenMetricsUrls)) {
      await this.#listen(group, { httpHandler: metricsHttp });
    }
    this.#watchCertificates();
    return listenClientUrls.map((url) => realUrl(url, ports.get(url) ?? 0));
  }

  /**
   * Opens the native protocol's listeners and resolves to their URLs. A default address that is in
   * use is skipped with a warning.
   */
  async openNative(): Promise<readonly string[]> {
    const { listenNativeUrls, requiresNativeListener } = this.#config;
    const open: string[] = [];
    for (const group of groupByAddress(listenNativeUrls)) {
      try {
        const { port } = await this.#listenNative(group);
        open.push(...group.urls.map((url) => realUrl(url, port)));
      } catch (error) {
        const isInUse = (error as NodeJS.ErrnoException).code === "EADDRINUSE";
        if (requiresNativeListener || !isInUse) throw error;
        const urls = group.urls.map((one) => one.url).join(", ");
        this.#log.warn(
          `${urls} is in use, so the native protocol is not served there; see --listen-native-urls`,
        );
      }
    }
    return open;
  }

  /**
   * Detaches the services at once, and keeps listening. A gRPC client leaves a member only when its
   * connection ends, so refusing its calls would not be enough.
   */
  suspend(): void {
    const { gate, services } = this.#gated;
    this.#gated.services = undefined;
    gate.onSuspended();
    // Without services, the only calls are those that wait at the gate.
    if (!services) return;
    services.endStreams();
    for (const { listener } of this.#listeners) listener.disconnect();
    this.local.disconnect();
    void services.closeTracing();
  }

  /**
   * Stops accepting connections, ends long-lived streams, and waits up to `graceMs` for the calls
   * in flight.
   */
  async close(graceMs: number): Promise<void> {
    this.#certificates?.close();
    this.#gated.gate.onClosing();
    this.#gated.services?.endStreams();
    await Promise.all(this.#listeners.map(({ listener }) => listener.close(graceMs)));
    this.local.close();
    await this.#threads?.close();
    await this.#gated.services?.closeTracing();
  }

  /** The certificates that new connections use. */
  get certificates(): readonly CertificateReport[] {
    return this.#tls?.certificates ?? [];
  }

  get #network(): Network {
    return this.#threads ?? systemNetwork;
  }

  #tlsOf({ secure, plain }: ListenGroup) {
    return {
      tls: secure ? this.#tls?.options : undefined,
      alsoPlain: plain,
      tlsRules: this.#tlsRules,
    };
  }

  async #listenNative(group: ListenGroup): Promise<NativeListener> {
    const native = { maxPayloadBytes: maxMessageBytes(this.#config), open: this.#gated.openNative };
    const listener = await bindTarget(group.target, this.#config, (address) =>
      NativeListener.open(
        { ...address, ...this.#tlsOf(group), ...native },
        { network: this.#network },
      ),
    );
    this.#listeners.push({ listener, secure: group.secure });
    return listener;
  }

  async #listen(
    group: ListenGroup,
    handlers: Pick<ListenOptions, "onGrpcStream" | "httpHandler">,
  ): Promise<Listener> {
    const { maxConcurrentStreams } = this.#config;
    const options: ListenOptions = {
      ...this.#tlsOf(group),
      ...handlers,
      httpBodyBytesMax: maxHttpBodyBytes(maxMessageBytes(this.#config)),
      http2Options: {
        ...etcdHeaderLimits,
        maxConcurrentStreams,
        keepsOrder: true,
        announce: this.#gated.announce,
      },
      onSession: (session) => this.#admit(session),
      sessionEvents: { onPing: (session) => this.#onPing(session) },
    };
    const network = handlers.onGrpcStream
      ? holdingNetwork(this.#network, this.#gated.gate)
      : this.#network;
    const listener = await bindTarget(group.target, this.#config, (address) =>
      listen({ ...address, ...options }, { network, log: this.#log }),
    );
    this.#listeners.push({ listener, secure: group.secure });
    return listener;
  }

  #admit(session: Http2Session): boolean {
    const { keepaliveMinTimeMs, keepaliveIntervalMs, keepaliveTimeoutMs } = this.#config;
    session.context = new PingEnforcement({
      minTimeMs: keepaliveMinTimeMs,
      permitWithoutStream: false,
    });
    if (keepaliveIntervalMs > 0) {
      new Keepalive(
        session,
        { timeMs: keepaliveIntervalMs, timeoutMs: keepaliveTimeoutMs, permitWithoutStream: true },
        systemClock,
      );
    }
    return true;
  }

  #onPing(session: Http2Session): void {
    (session.context as PingEnforcement).onPing(session, systemClock.now());
  }

  /**
   * Applies changed certificates to new connections. If the new files are unusable, the old
   * certificates stay in effect.
   */
  #watchCertificates(): void {
    const tls = this.#tls;
    if (tls === undefined) return;
    const apply = (fresh: ServerTls): void => {
      for (const { listener, secure } of this.#listeners) {
        if (secure) listener.setSecureContext(fresh.options);
      }
      this.#tls = fresh;
    };
    const log = this.#log;
    this.#certificates = new FileReloader(tls, apply, systemClock, log);
  }
}

/**
 * Returns the limit for an HTTP body: the largest gRPC message in base64, plus the surrounding
 * JSON, and at least 4 MiB.
 */
function maxHttpBodyBytes(messageBytes: number): number {
  return Math.max(4 << 20, Math.ceil((messageBytes * 4) / 3) + (64 << 10));
}

function realUrl(url: ListenUrl, port: number): string {
  if (url.target.kind === "unix" || url.target.port !== 0) return url.url;
  return url.url.replace(/:0$/, `:${port}`);
}

interface ListenGroup {
  readonly target: ListenUrl["target"];
  readonly urls: readonly ListenUrl[];
  readonly secure: boolean;
  readonly plain: boolean;
}

/**
 * Groups URLs by address, in order of first appearance. As in etcd, "http://" and "https://" URLs
 * with the same host and port share a socket, and a connection's first byte shows whether it uses TLS.
 */
function groupByAddress(urls: readonly ListenUrl[]): readonly ListenGroup[] {
  const groups = new Map<string, ListenUrl[]>();
  for (const url of urls) {
    const { target } = url;
    // Each URL with port 0 gets a free port of its own.
    const isEphemeral = target.kind === "tcp" && target.port === 0;
    const address = target.kind === "tcp" ? `${target.host}:${target.port}` : target.path;
    const key = isEphemeral ? url.url : address;
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [url]);
    else group.push(url);
  }
  return [...groups.values()].map((group) => ({
    target: (group[0] as ListenUrl).target,
    urls: group,
    secure: group.some((url) => url.secure),
    plain: group.some((url) => !url.secure),
  }));
}
