// The flags for discovery, in which the members of a new cluster find each other through an existing
// cluster (v3 discovery) or through DNS SRV records.

import { boolean, converted, duration, list, text } from "./flag.ts";

export const discoveryFlags = {
  token: text(
    "discovery-token",
    "",
    "Token that identifies the new cluster at the discovery service.",
  ),
  endpoints: list(
    "discovery-endpoints",
    "",
    "Client URLs of the existing cluster that acts as the discovery service.",
  ),
  dialTimeoutMs: duration(
    "discovery-dial-timeout",
    2_000,
    "Timeout for connecting to the discovery service.",
  ),
  requestTimeoutMs: duration(
    "discovery-request-timeout",
    5_000,
    "Timeout of a request to the discovery service.",
  ),
  isSecure: converted(
    boolean(
      "discovery-insecure-transport",
      true,
      "Connect to the discovery service without TLS, unless an endpoint or another discovery flag calls for it.",
    ),
    (isInsecure) => !isInsecure,
  ),
  skipVerify: boolean(
    "discovery-insecure-skip-tls-verify",
    false,
    "Do not verify the discovery service's certificate.",
  ),
  certFile: text(
    "discovery-cert",
    "",
    "PEM file with the client certificate to present to the discovery service.",
  ),
  keyFile: text("discovery-key", "", "PEM file with the private key for --discovery-cert."),
  caFile: text(
    "discovery-cacert",
    "",
    "PEM file with the CA certificates that verify the discovery service.",
  ),
  user: text("discovery-user", "", "User at the discovery service, as name or name:password."),
  password: text("discovery-password", "", "Password for --discovery-user."),
  v2Url: text(
    "discovery",
    "",
    "URL for etcd's v2 discovery. Not supported: a member without data refuses to start if it is set.",
  ),
  srvDomain: text(
    "discovery-srv",
    "",
    "Domain whose DNS SRV records _etcd-server-ssl._tcp and _etcd-server._tcp list the members, in place of --initial-cluster.",
  ),
  srvName: text(
    "discovery-srv-name",
    "",
    "Suffix of the service names for --discovery-srv, as in _etcd-server-NAME._tcp.",
  ),
};
