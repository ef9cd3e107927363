// `grpc-proxy start`: a proxy for etcd's API, with etcd's flags.

import { X509Certificate } from "node:crypto";
import type { Logger } from "../../base/log/logger.ts";
import { formatAddress } from "../../base/text/address.ts";
import type { ChannelOptions } from "../../rpc/grpc/client/channel.ts";
import { ConfigError } from "../../store/config/config-error.ts";
import type { SettingsOf } from "../../store/config/flags/flag.ts";
import { maxAdvertisedStreams } from "../../store/config/flags/server-flags.ts";
import { parseListenUrls } from "../../store/config/listen-url.ts";
import { reportCertificates } from "../../store/config/tls/certificate-reports.ts";
import { readTlsFiles } from "../../store/config/tls/pem-files.ts";
import { ServerTls } from "../../store/config/tls/server-tls.ts";
import { GrpcProxy, type GrpcProxyOptions } from "../../store/proxy/grpc-proxy.ts";
import { grpcProxyFlags } from "./grpc-proxy-flags.ts";
import { discover, parseListenAddress, runProxyCommand } from "./proxy-command.ts";
import type { ServerExit, ServerIo } from "./server-command.ts";

type Flags = SettingsOf<typeof grpcProxyFlags>;

export const grpcProxyHelp = {
  paragraphs: ["Proxies the etcd API of a cluster, coalescing watches and caching reads."],
  usages: ["portal grpc-proxy start [flags]"],
  flags: grpcProxyFlags,
  examples: [
    "portal grpc-proxy start --endpoints 10.0.0.1:2379,10.0.0.2:2379",
    "portal grpc-proxy start --listen-addr 127.0.0.1:23791 --namespace staging/",
  ],
};

export function runGrpcProxy(argv: readonly string[], io: ServerIo): Promise<ServerExit> {
  return runProxyCommand(
    {
      name: "grpc-proxy",
      ...grpcProxyHelp,
      isDebugging: ({ debug }) => debug,
      async start(flags, log) {
        check(flags);
        if (flags.leasingPrefix !== "") {
          log.warn("--experimental-leasing-prefix is ignored: reads go to the cluster");
        }
        const proxy = new GrpcProxy(await proxyOptions(flags, log), log);
        await proxy.open();
        return proxy;
      },
    },
    argv,
    io,
  );
}

function check(flags: Flags): void {
  const { resolverPrefix: prefix, resolverTtlSeconds: ttl } = flags;
  if (prefix !== "" && ttl < 1) throw new ConfigError(`invalid resolver-ttl ${ttl}`);
  if (prefix === "" && ttl > 0) throw new ConfigError('invalid resolver-prefix ""');
  if (prefix !== "" && flags.advertised === "") {
    throw new ConfigError('invalid advertise-client-url ""');
  }
  if (flags.autoTls && flags.selfSignedValidityYears === 0) {
    throw new ConfigError("selfSignedCertValidity is invalid,it should be greater than 0");
  }
  const { minVersion, maxVersion } = flags;
  if (maxVersion !== "" && minVersion > maxVersion) {
    throw new ConfigError(
      `min version (${minVersion}) is greater than max version (${maxVersion})`,
    );
  }
  if (minVersion === "TLS1.3" && flags.cipherSuites.length > 0) {
    throw new ConfigError("cipher suites cannot be configured when only TLS1.3 is enabled");
  }
}

async function proxyOptions(flags: Flags, log: Logger): Promise<GrpcProxyOptions> {
  const found = await discover(flags, log);
  const discovered = found.map(
    ({ host, port, secure }) => `${secure ? "https" : "http"}://${host}:${port}`,
  );
  const endpoints = discovered.length > 0 ? discovered : flags.endpoints;
  const tls = await listenTls(flags);
  const upstream = upstreamTls(flags, log);
  const remedy = "Renew it and restart the proxy";
  return {
    listen: parseListenAddress(flags.listenAddr, "listen-addr"),
    metrics: metricsAddress(flags.metricsAddr),
    tls,
    endpoints,
    syncIntervalMs: flags.syncIntervalMs,
    channel: {
      tls: upstream,
      connectTimeoutMs: 5_000,
      maxSendMessageBytes: flags.maxSendBytes,
      maxReceiveMessageBytes: flags.maxReceiveBytes,
      ...keepaliveOptions(flags),
    },
    upstreamCertificates: reportCertificates(
      [{ flag: "cert", file: flags.cert, pem: upstream?.cert, remedy }],
      { flag: "cacert", file: flags.cacert, pem: upstream?.ca, remedy },
    ),
    selfTls: (current) => selfTls(current, flags),
    advertised: flags.advertised,
    resolverPrefix: flags.resolverPrefix,
    resolverTtlSeconds: flags.resolverTtlSeconds,
    namespace: flags.namespace,
    ordersReads: flags.ordersReads,
    logsCalls: flags.logsCalls,
    keepalive: {
      timeMs: flags.keepaliveIntervalMs || Number.POSITIVE_INFINITY,
      timeoutMs: flags.keepaliveTimeoutMs,
      permitWithoutStream: true,
    },
    keepaliveMinTimeMs: flags.keepaliveMinTimeMs,
    maxConcurrentStreams: Math.min(flags.maxConcurrentStreams, maxAdvertisedStreams),
  };
}

function keepaliveOptions(flags: Flags): Pick<ChannelOptions, "keepalive"> {
  const timeMs = flags.dialKeepaliveMs;
  if (timeMs === 0) return {};
  const timeoutMs = flags.dialKeepaliveTimeoutMs;
  return { keepalive: { timeMs, timeoutMs, permitWithoutStream: flags.permitWithoutStream } };
}

/**
 * Loads the TLS settings for client connections. Resolves to undefined if TLS is not configured.
 */
function listenTls(flags: Flags): Promise<ServerTls | undefined> {
  // The proxy has no flags for these TLS settings.
  const settings = {
    ...flags,
    clientCertAuth: false,
    allowedHostnames: [],
    allowedCommonNames: [],
    clientCertFile: "",
    clientKeyFile: "",
  };
  const { host, port } = parseListenAddress(flags.listenAddr, "listen-addr");
  const urls = parseListenUrls(`https://${formatAddress(host, port)}`);
  return ServerTls.load({
    tls: settings,
    dataDir: flags.dataDir,
    listenClientUrls: typeof urls === "string" ? [] : urls,
    listenClientHttpUrls: [],
  });
}

/**
 * Returns the TLS options for the proxy's connection to itself. As in etcd, it presents its own
 * server certificate.
 */
function selfTls({ options }: ServerTls, flags: Flags): ChannelOptions["tls"] {
  const { cert, key, ca } = options;
  if (flags.certFile === "") return { rejectUnauthorized: false };
  return { cert, key, ...(ca === undefined ? {} : { ca }) };
}

function upstreamTls(flags: Flags, log: Logger): ChannelOptions["tls"] {
  const { cert: certFile, key: keyFile, cacert, skipVerify } = flags;
  if (certFile === "" && keyFile === "" && cacert === "" && !skipVerify) return undefined;
  if ((certFile === "") !== (keyFile === "")) {
    throw new ConfigError("KeyFile and CertFile must both be present", {
      hint: "Set both --cert and --key.",
    });
  }
  const tls = readTlsFiles({ caFile: cacert, certFile, keyFile, skipVerify });
  const { cert } = tls;
  // Members would authenticate every client of the proxy as the user with this common name.
  const name = cert && /^CN=(.+)$/m.exec(new X509Certificate(cert).subject)?.[1];
  if (name) throw new ConfigError(`cert has non empty Common Name (${name}): ${certFile}`);
  if (skipVerify) {
    log.warn(
      "--insecure-skip-tls-verify was given, this grpc proxy process skips authentication of etcd server TLS certificates. This option should be enabled only for testing purposes.",
    );
  }
  return tls;
}

function metricsAddress(url: string): GrpcProxyOptions["metrics"] {
  if (url === "") return undefined;
  const parsed = parseListenUrls(url);
  const [listen] = typeof parsed === "string" ? [] : parsed;
  if (listen === undefined || listen.target.kind === "unix") {
    throw new ConfigError(`cannot parse ${JSON.stringify(url)}`, {
      hint: "--metrics-addr takes a URL such as http://127.0.0.1:4001.",
    });
  }
  const { host, port } = listen.target;
  return { host, port, secure: listen.secure };
}
