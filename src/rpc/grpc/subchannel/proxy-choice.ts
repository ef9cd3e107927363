// Decides which of a channel's endpoints are reached through an HTTP proxy, and through which one.
// The channel's `proxy` option takes precedence over the environment variables that other gRPC
// libraries also read.

import { unescape as percentDecoded } from "node:querystring";
import { Status, StatusError } from "../../../base/status.ts";
import { parseAddress } from "../../../base/text/address.ts";
import { type HttpProxy, tunnelledNetwork } from "../../../io/net/http-tunnel.ts";
import { isInNetwork, isLocalHost } from "../../../io/net/ip-address.ts";
import type { Network } from "../../../io/net/network.ts";
import { readEnvironment } from "../../../io/platform/environment.ts";
import type { Endpoint } from "../target.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

/**
 * The first variable that is set wins. HTTP_PROXY is ignored, because under CGI a request header
 * can set it (httpoxy).
 */
const grpcVariables = ["grpc_proxy", "GRPC_PROXY"];
const generalVariables = ["https_proxy", "HTTPS_PROXY", "http_proxy"];
const noProxyVariables = ["no_grpc_proxy", "no_proxy", "NO_PROXY"];

/**
 * Returns options for a channel to an internal service. Only grpc_proxy applies to it, because a
 * general proxy is meant for outbound traffic.
 */
export function onlyGrpcProxy(): { readonly proxy?: false } {
  return grpcVariables.some((name) => readEnvironment()[name]) ? {} : { proxy: false };
}

export class ProxyChoice {
  readonly #proxy: HttpProxy | undefined;
  /**
   * True if the proxy comes from a general variable such as https_proxy, which was probably not
   * meant for local gRPC servers.
   */
  readonly #isGeneral: boolean = false;
  readonly #noProxy: readonly string[] = [];

  /**
   * Throws a StatusError INVALID_ARGUMENT if the option or grpc_proxy is not the URL of an HTTP
   * proxy.
   */
  constructor(option: string | false | undefined, environment: Environment) {
    const firstSet = (names: readonly string[]) => names.find((name) => environment[name]) ?? "";
    const variable = firstSet([...grpcVariables, ...generalVariables]);
    const text = option ?? environment[variable];
    if (!text) return;
    if (option === undefined) {
      this.#isGeneral = generalVariables.includes(variable);
      const noProxy = environment[firstSet(noProxyVariables)];
      this.#noProxy = noProxy?.toLowerCase().match(/[^\s,]+/g) ?? [];
    }
    const source = option === undefined ? variable : "the proxy option";
    this.#proxy = parseProxy(text.trim(), source);
    // A general variable may name a kind of proxy that only other programs support, such as SOCKS.
    // Ignore it.
    if (this.#proxy !== undefined || this.#isGeneral) return;
    // Do not quote the value, because it may contain a password.
    const message = `Cannot use ${source}: it must be http://host:port or https://host:port`;
    throw new StatusError(Status.INVALID_ARGUMENT, message);
  }

  covers({ host, port, path, serverName }: Endpoint): boolean {
    if (this.#proxy === undefined || path !== undefined) return false;
    // A remote proxy would interpret a local address as its own machine.
    if (this.#isGeneral && isLocalHost(host) && !isLocalHost(this.#proxy.host)) return false;
    return !this.#noProxy.some(
      (entry) => matches(entry, host, port) || matches(entry, serverName, port),
    );
  }

  networkFor(endpoint: Endpoint, direct: Network): Network {
    if (this.#proxy === undefined || !this.covers(endpoint)) return direct;
    const tunnelled = tunnelledNetwork(this.#proxy, direct);
    if (!this.#isGeneral || !isLocalHost(endpoint.host)) return tunnelled;
    // Most proxies refuse to connect to a local address. Fall back to a direct connection in that
    // case.
    const connect: Network["connect"] = (options) =>
      tunnelled
        .connect(options)
        .catch((error) => direct.connect(options).catch(() => Promise.reject(error)));
    return { ...tunnelled, connect };
  }
}

function parseProxy(text: string, source: string): HttpProxy | undefined {
  const full = text.includes("://") ? text : `http://${text}`;
  if (!URL.canParse(full)) return undefined;
  const { protocol, host, username, password, pathname, search, hash } = new URL(full);
  // An unescaped "/", "?" or "#" in a password would make its first part the proxy's address.
  if (`${pathname}${search}${hash}`.includes("@")) return undefined;
  const secure = protocol === "https:";
  const address = parseAddress(host, secure ? 443 : 80);
  if (typeof address === "string" || (!secure && protocol !== "http:")) return undefined;
  // A percent sign that does not start an escape is taken literally.
  const login = username && percentDecoded(`${username}:${password}`);
  return { ...address, secure, login, source };
}

/**
 * Returns true if a no_proxy entry covers the host. An entry is "*", an IP address, a CIDR range,
 * or a domain including its subdomains. An entry with a port matches only that port.
 */
function matches(entry: string, host: string, port: number): boolean {
  if (entry === "*" || isInNetwork(host, entry)) return true;
  const address = parseAddress(entry, port);
  if (typeof address === "string" || address.port !== port) return false;
  const domain = address.host.replace(/^\*?\.|\.$/g, "");
  return `.${host.toLowerCase().replace(/\.$/, "")}`.endsWith(`.${domain}`);
}
