// `grpc-proxy start`: a proxy for etcd's API, with etcd's flags.

import { X509Certificate } from "node:crypto";
import type { Logger } from "../../base/log/logger.ts";
import { formatAddress } from "../../base/text/address.ts";
import type { ChannelOptions } from "../../rpc/grpc/client/channel.ts";
import { ConfigError } from "../../store/config/config-error.ts";
import { parseListenUrls } from "../../store/config/listen-url.ts";
import { readTlsFiles } from "../../store/config/tls/pem-files.ts";
import { ServerTls } from "../../store/config/tls/server-tls.ts";
import { GrpcProxy, type GrpcProxyOptions } from "../../store/proxy/grpc-proxy.ts";
import { grpcProxyFlags } from "./grpc-proxy-flags.ts";
import { discover, parseListenAddress, runProxyCommand } from "./proxy-command.ts";
import type { FlagValues } from "./proxy-flags.ts";
import type { ServerEnd, ServerIo } from "./server-command.ts";

type Flags = FlagValues<typeof grpcProxyFlags>;

const maxConcurrentStreams = 100_000;

export function runGrpcProxy(argv: readonly string[], io: ServerIo): Promise<ServerEnd> {
  return runProxyCommand(
    {
      name: "grpc-proxy",
      summary: "Serves the etcd API from another cluster: shares watches, remembers reads.",
      flags: grpcProxyFlags,
      isDebugging: ({ debug }) => debug,
      async start(flags, log) {
        check(flags);
        if (flags["experimental-leasing-prefix"] !== "") {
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
  const { "resolver-prefix": prefix, "resolver-ttl": ttl } = flags;
  if (prefix !== "" && ttl < 1) throw new ConfigError(`invalid resolver-ttl ${ttl}`);
  if (prefix === "" && ttl > 0) throw new ConfigError('invalid resolver-prefix ""');
  if (prefix !== "" && flags["advertise-client-url"] === "") {
    throw new ConfigError('invalid advertise-client-url ""');
  }
  if (flags["auto-tls"] && flags["self-signed-cert-validity"] === 0) {
    throw new ConfigError("selfSignedCertValidity is invalid,it should be greater than 0");
  }
  const { "tls-min-version": least, "tls-max-version": most } = flags;
  if (most !== "" && least > most) {
    throw new ConfigError(`min version (${least}) is greater than max version (${most})`);
  }
  if (least === "TLS1.3" && flags["listen-cipher-suites"].length > 0) {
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
  return {
    listen: parseListenAddress(flags["listen-addr"], "listen-addr"),
    metrics: metricsAddress(flags["metrics-addr"]),
    tls,
    endpoints,
    syncIntervalMs: flags["endpoints-auto-sync-interval"],
    channel: {
      tls: upstreamTls(flags, log),
      connectTimeoutMs: 5_000,
      maxSendMessageBytes: flags["max-send-bytes"],
      maxReceiveMessageBytes: flags["max-recv-bytes"],
      ...pings(flags),
    },
    selfTls: tls && selfTls(tls, flags),
    advertised: flags["advertise-client-url"],
    resolverPrefix: flags["resolver-prefix"],
    resolverTtlSeconds: flags["resolver-ttl"],
    namespace: flags.namespace,
    ordersReads: flags["experimental-serializable-ordering"],
    logsCalls: flags["experimental-enable-grpc-logging"],
    keepalive: {
      timeMs: flags["grpc-keepalive-interval"] || Number.POSITIVE_INFINITY,
      timeoutMs: flags["grpc-keepalive-timeout"],
      permitWithoutStream: true,
    },
    keepaliveMinTimeMs: flags["grpc-keepalive-min-time"],
    maxConcurrentStreams: Math.min(flags["max-concurrent-streams"], maxConcurrentStreams),
  };
}

function pings(flags: Flags): Pick<ChannelOptions, "keepalive"> {
  const timeMs = flags["dial-keepalive-time"];
  if (timeMs === 0) return {};
  const timeoutMs = flags["dial-keepalive-timeout"];
  return { keepalive: { timeMs, timeoutMs, permitWithoutStream: flags["permit-without-stream"] } };
}

/** TLS for clients; undefined without. */
function listenTls(flags: Flags): Promise<ServerTls | undefined> {
  const settings = {
    certFile: flags["cert-file"],
    keyFile: flags["key-file"],
    trustedCaFile: flags["trusted-ca-file"],
    crlFile: flags["client-crl-file"],
    clientCertAuth: false,
    allowedHostnames: [],
    allowedCommonNames: [],
    autoTls: flags["auto-tls"],
    selfSignedValidityYears: flags["self-signed-cert-validity"],
    cipherSuites: flags["listen-cipher-suites"],
    minVersion: flags["tls-min-version"],
    maxVersion: flags["tls-max-version"],
    clientCertFile: "",
    clientKeyFile: "",
  };
  const { host, port } = parseListenAddress(flags["listen-addr"], "listen-addr");
  const urls = parseListenUrls(`https://${formatAddress(host, port)}`);
  return ServerTls.load({
    tls: settings,
    dataDir: flags["data-dir"],
    listenClientUrls: typeof urls === "string" ? [] : urls,
    listenClientHttpUrls: [],
  });
}

/** The proxy's own certificate is what it shows to itself as well, as etcd's does. */
function selfTls({ options }: ServerTls, flags: Flags): ChannelOptions["tls"] {
  const { cert, key, ca } = options;
  if (flags["cert-file"] === "") return { rejectUnauthorized: false };
  return { cert, key, ...(ca === undefined ? {} : { ca }) };
}

function upstreamTls(flags: Flags, log: Logger): ChannelOptions["tls"] {
  const { cert: certFile, key: keyFile, cacert, "insecure-skip-tls-verify": skips } = flags;
  if (certFile === "" && keyFile === "" && cacert === "" && !skips) return undefined;
  if ((certFile === "") !== (keyFile === "")) {
    throw new ConfigError("KeyFile and CertFile must both be present", {
      hint: "Give --cert and --key together.",
    });
  }
  const tls = readTlsFiles({ caFile: cacert, certFile, keyFile, skipVerify: skips });
  const { cert } = tls;
  // Members would take the name for that of whoever calls through the proxy.
  const name = cert && /^CN=(.+)$/m.exec(new X509Certificate(cert).subject)?.[1];
  if (name) throw new ConfigError(`cert has non empty Common Name (${name}): ${certFile}`);
  if (skips) {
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
