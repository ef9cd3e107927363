// Identifies the user behind a call, from the token in its metadata or the certificate of its
// connection. The auth store, not this file, decides what that user may do.
//
// This runs for every request. It costs one boolean check while authentication is disabled, and one
// identity comparison when consecutive calls share a header list.
//
// A stream has the permissions that its user has now, not those from when it was opened. Whatever
// sends data without a further request subscribes to the auth store and repeats its check at each
// change. That happens synchronously while the entry or snapshot is applied, so nothing that was
// written later can be sent first. The check asks whether the login still stands, and not whether
// the token would be accepted for a new call. Otherwise every expiry would end a stream, and with
// JWTs so would every change to any user. etcd checks a watch only when it is created.

import { createHash, randomUUID } from "node:crypto";
import type { ServerCall } from "../../../rpc/grpc/server-types.ts";
import type { Peer } from "../../../rpc/grpc/types.ts";
import type { HeaderList } from "../../../rpc/http2/types.ts";
import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";
import type { AuthInfo } from "../../auth/auth-info.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import { commonNameOf } from "../../member/admission/caller.ts";
import { CallerRefusedError } from "../failed-calls.ts";
import { senderOf } from "./fair-queue.ts";
import type { TokenHolder, TokenProvider } from "./token-provider.ts";

/** The parts of a call that identify its user. */
export type Call = Pick<ServerCall, "headers" | "peer">;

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
 * The user of an open stream. Once the stream's token has been accepted, the stream keeps that user
 * until the user is deleted or the password changes.
 */
export interface StreamCaller {
  /** Returns the stream's user, or throws like `CallerSource.requireUser`. */
  requireUser(): AuthInfo | undefined;
}

/** A token for in-process calls. It is valid until it is disposed of, and must never be sent out. */
export interface Delegation extends Disposable {
  readonly token: string;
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
  /** The user of `holder`, even after the token has expired. */
  user: string | undefined;
}

/** The state of a stream's user at the time when its token was accepted. */
interface Login {
  info: AuthInfo;
  readonly passwordHash: string;
  readonly holder: TokenHolder;
  /** False for a JWT that was already outdated. It keeps its old revision, so every key is refused. */
  readonly isCurrent: boolean;
}

export class Callers implements CallerSource {
  readonly #dependencies: CallersDependencies;
  readonly #auth: AuthStore;
  // A cache of one entry is enough. Calls from one connection arrive in runs, and parsing a header
  // list is cheaper than caching many.
  #lastHeaders: HeaderList = [];
  #last: Credentials = {
    token: undefined,
    isThroughGateway: false,
    holder: undefined,
    user: undefined,
  };
  readonly #delegations = new Map<string, TokenHolder>();
  readonly #certificates = new WeakMap<Peer, AuthInfo>();

  constructor(dependencies: CallersDependencies) {
    this.#dependencies = dependencies;
    this.#auth = dependencies.auth;
  }

  get isEnabled(): boolean {
    return this.#auth.enabled;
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

  /**
   * Returns the name of the call's user, for reports. It never throws, and leaves the verification of
   * a new token to the queue of `whenDecided`. The name is no proof that the call is authorized.
   */
  nameOf(call: Call): string | undefined {
    if (!this.#auth.enabled) return undefined;
    const credentials = this.#credentialsOf(call.headers);
    const { token, user } = credentials;
    if (user !== undefined) return user;
    if (token === undefined) return this.of(call)?.user;
    if (this.#dependencies.tokens.isUndecided(token)) return undefined;
    return this.#find(credentials, token)?.user;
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
    const auth = this.#auth;
    let login: Login | undefined;
    const requireUser = (): AuthInfo | undefined => {
      if (!auth.enabled) return undefined;
      if (login && auth.user(login.info.user)?.passwordHash === login.passwordHash) {
        // This extends the lifetime of a simple token.
        login.holder.use(auth);
        if (login.isCurrent && login.info.revision !== auth.revision)
          login.info = auth.infoOf(login.info.user);
        return login.info;
      }
      // A JWT can be newer than this member's state, and is then valid despite a changed password.
      const info = this.requireUser(call) as AuthInfo;
      const isCurrent = info.revision >= auth.revision;
      if (login && !isCurrent) throw new CallerRefusedError(EtcdErrors.invalidAuthToken);
      const { holder } = this.#credentialsOf(call.headers);
      const passwordHash = auth.user(info.user)?.passwordHash;
      if (holder && passwordHash !== undefined) login = { info, passwordHash, holder, isCurrent };
      return info;
    };
    return { requireUser };
  }

  /**
   * Calls `onRefused` when a change of users or roles takes the root role from the user of an open
   * stream, or only its login if `needsRoot` is false. Returns a function that ends the monitoring.
   */
  monitor(call: Call, needsRoot: boolean, onRefused: (error: EtcdError) => void): () => void {
    const caller = this.stream(call);
    caller.requireUser();
    return this.#auth.subscribe(() => {
      const info = userOrRefusal(caller);
      if (info instanceof CallerRefusedError) return onRefused(info);
      const refusal = needsRoot ? this.#auth.checkAdmin(info) : undefined;
      if (refusal) onRefused(refusal);
    });
  }

  /**
   * Returns a token for the inner calls of a long call, which identifies its user as `stream` does.
   * Returns undefined if the call has no valid token.
   */
  delegate(call: Call): Delegation | undefined {
    const caller = this.stream(call);
    const use = () => {
      const info = userOrRefusal(caller);
      return info instanceof CallerRefusedError ? undefined : info;
    };
    return tokenOf(call.headers) !== undefined && use() ? this.#delegateTo({ use }) : undefined;
  }

  /** Returns why the user of `call`, or of its delegation, may not write `key`. */
  checkPut(call: Call, delegation: Delegation | undefined, key: Uint8Array): EtcdError | undefined {
    if (!this.#auth.enabled) return undefined;
    const headers = delegation ? ["token", delegation.token] : call.headers;
    const info = userOrRefusal({
      requireUser: () => this.requireUser({ peer: call.peer, headers }),
    });
    return info instanceof CallerRefusedError ? info : this.#auth.checkPut(info, key);
  }

  /** Returns a token with which the member acts on its own behalf, with the root role. */
  delegateRoot(): Delegation {
    return this.#delegateTo({ use: (auth) => auth.rootInfo });
  }

  #delegateTo(holder: TokenHolder): Delegation {
    const token = randomUUID();
    this.#delegations.set(token, holder);
    return { token, [Symbol.dispose]: () => void this.#delegations.delete(token) };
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
  whenDecided(call: Call & Pick<ServerCall, "cancelled">, blocksOthers = false): Promise<void> {
    const { token } = this.#credentialsOf(call.headers);
    if (token === undefined) return Promise.resolve();
    const sender = senderOf(call.peer.address);
    return this.#dependencies.tokens.whenDecided(token, {
      sender,
      blocksOthers,
      call,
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
    const info = this.#find(credentials, token);
    if (info !== undefined) return info;
    this.#dependencies.onInvalidToken?.(fingerprintOf(token));
    throw new CallerRefusedError(EtcdErrors.invalidAuthToken);
  }

  #find(credentials: Credentials, token: string): AuthInfo | undefined {
    const holder = this.#delegations.get(token) ?? this.#dependencies.tokens.find(token);
    const info = holder?.use(this.#auth);
    if (info === undefined) return undefined;
    credentials.holder = holder;
    credentials.user = info.user;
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

/** Works like `requireUser`, but returns a refusal instead of throwing it. */
export function userOrRefusal(caller: StreamCaller): AuthInfo | CallerRefusedError | undefined {
  try {
    return caller.requireUser();
  } catch (error) {
    if (error instanceof CallerRefusedError) return error;
    throw error;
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
  return { token, isThroughGateway, holder: undefined, user: undefined };
}

function firstValue(headers: HeaderList, name: string): string | undefined {
  for (let i = 0; i + 1 < headers.length; i += 2) if (headers[i] === name) return headers[i + 1];
  return undefined;
}

/** Returns a short hash that identifies a token in logs without disclosing it. */
function fingerprintOf(token: string): string {
  return createHash("sha256").update(token).digest("hex").slice(0, 12);
}
