// The HTTPS agent for the AWS SDK, which does not read HTTPS_PROXY itself. It uses the same tunnel
// and the same rules for exceptions as gRPC channels do.

import { Agent, type RequestOptions } from "node:https";
import type { Duplex } from "node:stream";
import { systemNetwork } from "../../../io/net/network.ts";
import { normalizeTlsOptions } from "../../../io/net/tls-trust.ts";
import { type Environment, ProxyChoice } from "../../../rpc/grpc/subchannel/proxy-choice.ts";

export interface ProxyAgentOptions {
  /** The trusted CAs in PEM, in place of those of Node.js. */
  readonly ca: string | undefined;
  /** Longest time to open a tunnel, including the TLS handshake, and to keep an idle connection. */
  readonly timeoutMs: number;
}

export class ProxyAgent extends Agent {
  readonly #options: ProxyAgentOptions;
  readonly #choice: ProxyChoice;

  constructor(options: ProxyAgentOptions, environment: Environment) {
    const { ca, timeoutMs: timeout } = options;
    super({ keepAlive: true, maxSockets: 50, timeout, ...(ca && normalizeTlsOptions({ ca })) });
    this.#options = options;
    const { https_proxy, HTTPS_PROXY, no_proxy, NO_PROXY } = environment;
    this.#choice = new ProxyChoice(undefined, { https_proxy, HTTPS_PROXY, no_proxy, NO_PROXY });
  }

  override createConnection(
    request: RequestOptions,
    callback?: (error: Error | null, socket: Duplex) => void,
  ): Duplex | null | undefined {
    const [host, port] = [String(request.host), Number(request.port)];
    const { servername } = request;
    const endpoint = {
      host,
      port,
      path: undefined,
      authority: host,
      serverName: host,
      secure: true,
    };
    const network = this.#choice.networkFor(endpoint, systemNetwork);
    if (network === systemNetwork) return super.createConnection(request, callback);
    const { ca, timeoutMs } = this.#options;
    network
      .connect({ host, port, tls: { ca, servername }, signal: AbortSignal.timeout(timeoutMs) })
      .then(
        (connection) => callback?.(null, connection.handOver(Buffer.alloc(0)).resume()),
        (error: Error) => callback?.(error, undefined as never),
      );
    return undefined;
  }
}
