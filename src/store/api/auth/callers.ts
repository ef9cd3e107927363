// Identifies the user behind a call, from the token in its metadata or the certificate of its
// connection. The auth store, not this file, decides what that user may do.
//
// This runs for every request. It costs one boolean check while authentication is disabled, and one
// identity comparison when consecutive calls share a header list.

import { StatusError } from "../../../base/status.ts";
import type { Peer, ServerCall } from "../../../rpc/grpc/types.ts";
import type { HeaderList } from "../../../rpc/http2/types.ts";
import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";
import type { AuthInfo } from "../../auth/auth-info.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import { commonNameOf } from "./common-name.ts";
import { senderOf } from "./fair-queue.ts";
import { fingerprintOf, type TokenHolder } from "./token-holder.ts";
import type { TokenProvider } from "./token-provider.ts";

/** The parts of a call that identify its user. */
export type Call = Pick<ServerCall, "headers" | "peer">;

/**
 * An authentication or authorization failure. It has its own class so that it is not mistaken for a
 * decoding error.
 */
export class CallerRefusedError extends StatusError {
  constructor(error: EtcdError) {
    super(error.code, error.message);
  }
}

/**
 * Identifies callers for the services. Every method may throw `CallerRefusedError`, but none does
 * while authentication is disabled.
 */
export interface CallerSource {
  /**
   * Returns the call's user, or undefined if the call is anonymous or authentication is disabled.
   * Throws if the token is invalid.
   */
  of(call: Call): AuthInfo | undefined;
  /** Works like `of`, but also throws for an anonymous call. */
  requireUser(call: Call): AuthInfo | undefined;
  /** Works like `requireUser`, but also throws unless the user has the root role. */
  requireRoot(call: Call): AuthInfo | undefined;
  /** Returns an object that checks the user of a long-lived stream repeatedly. */
  stream(call: Call): StreamCaller;
}

/**
 * The user of an open stream. The stream survives the expiry of its token, but not the token's
 * revocation.
 */
export interface StreamCaller {
  /** Returns the stream's user, or throws like `CallerSource.requireUser`. */
  requireUser(): AuthInfo | undefined;
}

export interface CallersDependencies {
  readonly auth: AuthStore;
  readonly tokens: Pick<TokenProvider, "find" | "isUndecided" | "whenDecided">;
  /** Whether the common name of a client certificate identifies the user (`--client-cert-auth`). */
  readonly byCertificate: boolean;
  /** Called for each call that has an invalid token. */
  readonly onInvalidToken?: (fingerprint: string) => void;
}

/** The credentials found in a header list. */
interface Credentials {
  readonly token: string | undefined;
  /**
   * Whether the call came through a gateway. A gateway's certificate does not identify the end
   * user.
   */
  readonly isThroughGateway: boolean;
  holder: TokenHolder | undefined;
}

export class Callers implements CallerSource {
  readonly #dependencies: CallersDependencies;
  readonly #auth: AuthStore;
  // A cache of one entry is enough. Calls from one connection arrive in runs, and parsing a header
  // list is cheaper than caching many.
  #lastHeaders: HeaderList = [];
  #last: Credentials = { token: undefined, isThroughGateway: false, holder: undefined };
  readonly #certificates = new WeakMap<Peer, AuthInfo>();

  constructor(dependencies: CallersDependencies) {
    this.#dependencies = dependencies;
    this.#auth = dependencies.auth;
  }

  of(call: Call): AuthInfo | undefined {
    if (!this.#auth.enabled) return undefined;
    const credentials = this.#credentialsOf(call.headers);
    const info = credentials.holder?.use(this.#auth);
    if (info !== undefined) return info;
    if (credentials.token !== undefined) return this.#ofToken(credentials, credentials.token);
    const isByCertificate = this.#dependencies.byCertificate && !credentials.isThroughGateway;
    return isByCertificate ? this.#ofCertificate(call.peer) : undefined;
  }

  requireUser(call: Call): AuthInfo | undefined {
    const info = this.of(call);
    if (info === undefined && this.#auth.enabled) {
      throw new CallerRefusedError(EtcdErrors.userEmpty);
    }
    return info;
  }

  requireRoot(call: Call): AuthInfo | undefined {
    const info = this.of(call);
    const refusal = this.#auth.checkAdmin(info);
    if (refusal) throw new CallerRefusedError(refusal);
    return info;
  }

  stream(call: Call): StreamCaller {
    let holder: TokenHolder | undefined;
    const requireUser = (): AuthInfo | undefined => {
      if (!this.#auth.enabled) return undefined;
      const before = holder?.useExpired(this.#auth);
      if (before !== undefined) return before;
      const info = this.requireUser(call);
      holder = this.#credentialsOf(call.headers).holder;
      return info;
    };
    return { requireUser };
  }

  /** Returns true if the call's token is not known to this member yet but may soon prove valid. */
  isUndecided(call: Call): boolean {
    if (!this.#auth.enabled) return false;
    const { token, holder } = this.#credentialsOf(call.headers);
    if (token === undefined || holder?.use(this.#auth) !== undefined) return false;
    return this.#dependencies.tokens.isUndecided(token);
  }

  /**
   * Resolves when the call's token has been validated or rejected. Rejects with a `StatusError` if
   * too many calls are waiting.
   */
  whenDecided(call: Call & Pick<ServerCall, "cancelled">): Promise<void> {
    const { token } = this.#credentialsOf(call.headers);
    if (token === undefined) return Promise.resolve();
    const sender = senderOf(call.peer.address);
    return this.#dependencies.tokens.whenDecided(token, {
      sender,
      isWanted: () => !call.cancelled,
    });
  }

  #credentialsOf(headers: HeaderList): Credentials {
    if (headers === this.#lastHeaders) return this.#last;
    const credentials = readCredentials(headers);
    this.#lastHeaders = headers;
    this.#last = credentials;
    return credentials;
  }

  #ofToken(credentials: Credentials, token: string): AuthInfo {
    const holder = this.#dependencies.tokens.find(token);
    const info = holder?.use(this.#auth);
    if (info === undefined) {
      this.#dependencies.onInvalidToken?.(fingerprintOf(token));
      throw new CallerRefusedError(EtcdErrors.invalidAuthToken);
    }
    credentials.holder = holder;
    return info;
  }

  #ofCertificate(peer: Peer): AuthInfo | undefined {
    const known = this.#certificates.get(peer);
    if (known !== undefined && known.revision === this.#auth.revision) return known;
    const name = commonNameOf(peer.certificate);
    if (name === undefined) return undefined;
    const info = this.#auth.infoOf(name);
    this.#certificates.set(peer, info);
    return info;
  }
}

/**
 * Returns an error if users or roles have changed since the read was authorized, because the user
 * may have lost access to the result.
 */
export function refuseStale(
  auth: AuthStore,
  principal: AuthInfo | undefined,
): EtcdError | undefined {
  if (principal === undefined || principal.revision === 0) return undefined;
  return principal.revision === auth.revision ? undefined : EtcdErrors.authOldRevision;
}

/**
 * Returns the call's token. As in etcd, the `token` header takes precedence over `authorization`,
 * the first value is used, and a "Bearer " prefix is removed.
 */
export function tokenOf(headers: HeaderList): string | undefined {
  const value = firstValue(headers, "token") ?? firstValue(headers, "authorization");
  return value?.startsWith("Bearer ") ? value.slice("Bearer ".length) : value;
}

function readCredentials(headers: HeaderList): Credentials {
  const token = tokenOf(headers);
  // The gateway marker matters only when the certificate would be used, that is, without a token.
  const isThroughGateway =
    token === undefined && firstValue(headers, "grpcgateway-accept") !== undefined;
  return { token, isThroughGateway, holder: undefined };
}

function firstValue(headers: HeaderList, name: string): string | undefined {
  for (let i = 0; i + 1 < headers.length; i += 2) if (headers[i] === name) return headers[i + 1];
  return undefined;
}
