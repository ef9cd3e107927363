// Keeps web pages of other sites from running programs and from redirecting services.
//
// As in etcd, any page may call a member by default. A member without users cannot tell who is
// calling, and a browser lets every site reach loopback. This guard therefore refuses a call from an
// untrusted page (trusted-origins.ts) if it administers the cluster or writes a protected key
// (protected-keys.ts). Administration is included because a new member or a new root user has full
// access. Reads stay open, because refusing some keys would also refuse the range over all keys.
//
// The guard is an interceptor instead of a part of the JSON gateway, because a browser can also
// send gRPC to a port with TLS. It must come after `AuthGuard`, which waits for unknown tokens.
//
// A call with a valid token is exempt, so that its user's roles decide. It is not enough that
// authentication is enabled: it could be disabled before an anonymous write is applied. A client
// certificate is not enough either, because the browser presents it on behalf of any page.

import { setImmediate as nextTurn } from "node:timers/promises";
import { asBuffer } from "../../../base/bytes.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type {
  RawStreamOpener,
  RawUnaryHandler,
  ServerInterceptor,
} from "../../../rpc/grpc/server-types.ts";
import type { MethodInfo } from "../../../rpc/grpc/types.ts";
import { findHeader } from "../../../rpc/http2/header-rules.ts";
import type { HeaderList } from "../../../rpc/http2/types.ts";
import type { Replica } from "../../member/replica/replica.ts";
import { type Call, type CallerSource, tokenOf } from "../auth/callers.ts";
import { failWith } from "../failed-calls.ts";
import { metadataOf } from "../gateway/gateway-metadata.ts";
import { type Endpoint, textReply } from "../http/endpoint.ts";
import { rulesOf } from "../rpc-methods.ts";
import { describeProtected, type KeyWrite, WorkerKeys } from "./protected-keys.ts";
import { type Effect, inspectorOf } from "./request-inspectors.ts";
import { TrustedOrigins, type TrustedOriginsOptions } from "./trusted-origins.ts";

export interface CrossSiteGuardDependencies {
  readonly replica: Pick<Replica, "store" | "lessor" | "readIndexAsync">;
  readonly callers: Pick<CallerSource, "requireUser">;
}

const administration = "administer the cluster";
/** A lease can have a million keys, so the check yields to the event loop after this many. */
const writesPerTurn = 1000;
const maxQuotedOriginLength = 255;

export class CrossSiteGuard implements ServerInterceptor {
  readonly #dependencies: CrossSiteGuardDependencies;
  readonly #trusted: TrustedOrigins;
  readonly #workerKeys = new WorkerKeys();
  /** The last header list without an Origin. Consecutive calls usually share one list. */
  #programHeaders: HeaderList | undefined;

  constructor(options: TrustedOriginsOptions, dependencies: CrossSiteGuardDependencies) {
    this.#trusted = new TrustedOrigins(options);
    this.#dependencies = dependencies;
  }

  readonly wrapUnary = (method: MethodInfo, handler: RawUnaryHandler): RawUnaryHandler => {
    const rule = rulesOf(method.path).crossSite;
    if (rule === "open") return handler;
    return (call, source, start, end) => {
      const origin = this.#untrustedOrigin(call);
      if (origin === undefined) return handler(call, source, start, end);
      if (rule === "administration") throw refusal(origin, administration);
      // The request is copied, because `source` is valid only until this function returns.
      const { effect, message } = inspectorOf(method.path)(
        Buffer.from(source.subarray(start, end)),
      );
      this.#describeForbidden(effect)
        .then((forbidden) => {
          if (forbidden !== undefined) throw refusal(origin, forbidden);
          if (!call.cancelled) handler(call, asBuffer(message), 0, message.length);
        })
        .catch((error: unknown) => failWith(call, error));
    };
  };

  readonly wrapStream = (method: MethodInfo, opener: RawStreamOpener): RawStreamOpener => {
    if (rulesOf(method.path).crossSite === "open") return opener;
    return (call) => {
      this.#refuseAdministration(call);
      return opener(call);
    };
  };

  /** Wraps an HTTP endpoint that administers the member, so that it answers 403 to an untrusted page. */
  wrapEndpoint(endpoint: Endpoint): Endpoint {
    return (request) => {
      const peer = { address: "", secure: request.secure, certificate: undefined };
      try {
        this.#refuseAdministration({ headers: metadataOf(request.headers), peer });
      } catch (error) {
        if (!(error instanceof StatusError)) throw error;
        return textReply(403, error.message);
      }
      return endpoint(request);
    };
  }

  #refuseAdministration(call: Call): void {
    const origin = this.#untrustedOrigin(call);
    if (origin !== undefined) throw refusal(origin, administration);
  }

  /**
   * Returns the call's origin if the call is restricted. Throws etcd's error if authentication is
   * enabled and an untrusted page has no valid credentials.
   */
  #untrustedOrigin(call: Call): string | undefined {
    const { headers } = call;
    if (headers === this.#programHeaders) return undefined;
    const origin = findHeader(headers, "origin");
    if (origin === undefined) {
      this.#programHeaders = headers;
      return undefined;
    }
    const authority = findHeader(headers, ":authority") ?? "";
    if (this.#trusted.has(origin, authority, call.peer.secure)) return undefined;
    const user = this.#dependencies.callers.requireUser(call);
    return user !== undefined && tokenOf(headers) !== undefined ? undefined : origin;
  }

  async #describeForbidden(effect: Effect): Promise<string | undefined> {
    if (effect === "administration") return administration;
    if ("writes" in effect && effect.writes.length === 0) return undefined;
    const { replica } = this.#dependencies;
    // A member that lags could miss a new worker, or a key that was just attached to the lease.
    await replica.readIndexAsync();
    const workerKeys = await this.#workerKeys.read(replica.store);
    const writes =
      "writes" in effect ? effect.writes : deletesOf(replica.lessor.keysOf(effect.revokes));
    let checked = 0;
    for (const write of writes) {
      const forbidden = describeProtected(write, workerKeys);
      if (forbidden !== undefined) return forbidden;
      if (++checked % writesPerTurn === 0) await nextTurn();
    }
    return undefined;
  }
}

function* deletesOf(keys: Iterable<string>): Iterable<KeyWrite> {
  for (const key of keys) yield { key, end: "" };
}

function refusal(origin: string, action: string): StatusError {
  const page = `a web page from ${JSON.stringify(origin.slice(0, maxQuotedOriginLength))}`;
  const remedy =
    origin === "null"
      ? "Serve the page from an origin that --cors names"
      : "If you trust the page, name its origin in --cors (* is not enough)";
  return new StatusError(
    Status.PERMISSION_DENIED,
    `portal: ${page} may not ${action}. ${remedy}, or enable authentication and send a token.`,
  );
}
