// The flags of `grpc-proxy start`, by etcd's names.

import { boolean, choice, duration, list, number, text } from "../../store/config/flags/flag.ts";

const tlsVersions = ["TLS1.2", "TLS1.3"] as const;

export const grpcProxyFlags = {
  "listen-addr": text("127.0.0.1:23790", "Address to listen on."),
  endpoints: list("127.0.0.1:2379", "Addresses of the members, comma-separated."),
  "endpoints-auto-sync-interval": duration(
    0,
    "So often the members are asked for their addresses; 0: never.",
  ),
  "discovery-srv": text("", "Domain whose SRV records name the members."),
  "discovery-srv-name": text("", "Service name in the SRV records."),
  "insecure-discovery": boolean(false, "Take members from SRV records that promise no TLS."),
  "metrics-addr": text("", "URL to serve health and metrics on as well."),
  "advertise-client-url": text(
    "127.0.0.1:23790",
    'Told to clients that ask for the members; "": they are told the members.',
  ),
  "resolver-prefix": text("", "Key prefix under which proxies tell each other their addresses."),
  "resolver-ttl": number(0, "Seconds after which a proxy that has died is no longer told."),
  namespace: text("", "Prefix of all keys, which clients do not see."),
  "data-dir": text("default.proxy", "Where a self-made certificate is kept."),
  "max-send-bytes": number(1_572_864, "Largest request to a member."),
  "max-recv-bytes": number(2_147_483_647, "Largest reply of a member."),
  "max-concurrent-streams": number(4_294_967_295, "Calls at a time on one connection."),
  "dial-keepalive-time": duration(0, "Ping members after this long without a word; 0: never."),
  "dial-keepalive-timeout": duration(20_000, "Wait so long for the answer to a ping."),
  "permit-without-stream": boolean(false, "Ping members also when no call is under way."),
  "grpc-keepalive-min-time": duration(5_000, "Clients may ping no more often than this."),
  "grpc-keepalive-interval": duration(7_200_000, "Ping clients after this long; 0: never."),
  "grpc-keepalive-timeout": duration(20_000, "Wait so long for the answer to a ping."),
  cert: text("", "Certificate shown to members; must have no common name."),
  key: text("", "Its key."),
  cacert: text("", "CA bundle that members' certificates are checked against."),
  "insecure-skip-tls-verify": boolean(false, "Do not check members' certificates. For tests only."),
  "cert-file": text("", "Certificate shown to clients."),
  "key-file": text("", "Its key."),
  "trusted-ca-file": text("", "CA bundle that clients' certificates are checked against."),
  "client-crl-file": text("", "Clients' certificates that are revoked."),
  "auto-tls": boolean(false, "Make a certificate to show to clients."),
  "self-signed-cert-validity": number(1, "Years that it is valid."),
  "listen-cipher-suites": list("", "Cipher suites between clients and the proxy."),
  "tls-min-version": choice([...tlsVersions], "Oldest TLS between clients and the proxy."),
  "tls-max-version": choice(["", ...tlsVersions], "Newest TLS between clients and the proxy."),
  "enable-pprof": boolean(false, "Accepted and ignored: profiles are made with node --cpu-prof."),
  "experimental-serializable-ordering": boolean(
    false,
    "Serializable reads never show less than was shown before.",
  ),
  "experimental-leasing-prefix": text(
    "",
    "Accepted and ignored: linearizable reads always go to the cluster.",
  ),
  "experimental-enable-grpc-logging": boolean(false, "Log every call."),
  debug: boolean(false, "Log more."),
};
