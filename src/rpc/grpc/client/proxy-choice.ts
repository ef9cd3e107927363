// Which endpoints of a channel are reached through an HTTP proxy, and through which: by the channel's option, else by the
// variables that other gRPC libraries read.

import { unescape as percentDecoded } from "node:querystring";
import { Status, StatusError } from "../../../base/status.ts";
import { parseAddress } from "../../../base/text/address.ts";
import { type HttpProxy, tunnelledNetwork } from "../../../io/net/http-tunnel.ts";
import { isInNetwork, isLocalHost } from "../../../io/net/ip-address.ts";
import type { Network } from "../../../io/net/network.ts";
import type { Endpoint } from "../target.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

/** The first that is set counts. HTTP_PROXY does not: under CGI a request's header sets it. */
const grpcVariables = ["grpc_proxy", "GRPC_PROXY"];
const generalVariables = ["https_proxy", "HTTPS_PROXY", "http_proxy"];
const exceptionVariables = ["no_grpc_proxy", "no_proxy", "NO_PROXY"];

/** Options for channels within a site, which a proxy for the way out is not meant for: only grpc_proxy counts. */
export function onlyGrpcProxy(): { readonly proxy?: false } {
  return grpcVariables.some((name) => process.env[name]) ? {} : { proxy: false };
}

export class ProxyChoice {
  readonly #proxy: HttpProxy | undefined;
  /** It was named for all programs, with no thought of gRPC servers on this machine. */
  readonly #isGeneral: boolean = false;
  readonly #exceptions: readonly string[] = [];

  /** Throws a StatusError INVALID_ARGUMENT when what was given for gRPC is no HTTP proxy. */
  constructor(option: string | false | undefined, environment: Environment) {
    const firstSet = (names: readonly string[]) => names.find((name) => environment[name]) ?? "";
    const variable = firstSet([...grpcVariables, ...generalVariables]);
    const text = option ?? environment[variable];
    if (!text) return;
    if (option === undefined) {
      this.#isGeneral = generalVariables.includes(variable);
      const exceptions = environment[firstSet(exceptionVariables)];
      this.#exceptions = exceptions?.toLowerCase().match(/[^\s,]+/g) ?? [];
    }
    const source = option === undefined ? variable : "the option proxy";
    this.#proxy = parseProxy(text.trim(), source);
    // A general one may be of a kind for other programs, such as SOCKS.
    if (this.#proxy !== undefined || this.#isGeneral) return;
    // Without the text itself, which may hold a password.
    const fault = `Cannot use ${source}: it must be http://host:port or https://host:port`;
    throw new StatusError(Status.INVALID_ARGUMENT, fault);
  }

  covers({ host, port, path, serverName }: Endpoint): boolean {
    if (this.#proxy === undefined || path !== undefined) return false;
    // A proxy elsewhere would connect to itself.
    if (this.#isGeneral && isLocalHost(host) && !isLocalHost(this.#proxy.host)) return false;
    return !this.#exceptions.some(
      (entry) => matches(entry, host, port) || matches(entry, serverName, port),
    );
  }

  networkFor(endpoint: Endpoint, direct: Network): Network {
    if (this.#proxy === undefined || !this.covers(endpoint)) return direct;
    const tunnelled = tunnelledNetwork(this.#proxy, direct);
    if (!this.#isGeneral || !isLocalHost(endpoint.host)) return tunnelled;
    // Most proxies refuse the way back to this machine, which needs none.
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
  const { protocol, host, username, password } = new URL(full);
  const secure = protocol === "https:";
  const address = parseAddress(host, secure ? 443 : 80);
  if (typeof address === "string" || (!secure && protocol !== "http:")) return undefined;
  // A percent sign that begins no escape stands for itself.
  const login = username && percentDecoded(`${username}:${password}`);
  return { ...address, secure, login, source };
}

/** An entry is "*", an address or a network, or a name with all names under it; with a port it is for that port only. */
function matches(entry: string, host: string, port: number): boolean {
  if (entry === "*" || isInNetwork(host, entry)) return true;
  const address = parseAddress(entry, port);
  if (typeof address === "string" || address.port !== port) return false;
  const domain = address.host.replace(/^\*?\.|\.$/g, "");
  return `.${host.toLowerCase().replace(/\.$/, "")}`.endsWith(`.${domain}`);
}
