// Who makes a call: the user of the token in its metadata, or of the certificate of its connection. Costs one look at
// a boolean while authentication is off, and one at the identity of the header list where that repeats.
// What a user may do is not decided here but by the auth store.

import { StatusError } from "../../../base/status.ts";
import type { Peer, ServerCall } from "../../../rpc/grpc/types.ts";
import type { HeaderList } from "../../../rpc/http2/types.ts";
import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";
import type { AuthInfo } from "../../auth/auth-info.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import { commonNameOf } from "./common-name.ts";
import { senderOf } from "./fair-queue.ts";
import { fingerprintOf, type TokenHolder } from "./token-holder.ts";
import type { TokenKind } from "./token-provider.ts";

/** What is looked at of a call. */
export type Call = Pick<ServerCall, "headers" | "peer">;

/** Why a call is refused for who makes it; never to be taken for a request that can not be read. */
export class CallerRefusedError extends StatusError {
  constructor(error: EtcdError) {
    super(error.code, error.message);
  }
}

/** What services ask. All of it throws CallerRefusedError, and nothing while authentication is off. */
export interface CallerSource {
  /** Undefined: nobody, or authentication is off. Throws when the call has a token that is not valid. */
  of(call: Call): AuthInfo | undefined;
  /** As `of`, and refuses nobody. */
  known(call: Call): AuthInfo | undefined;
  /** As `known`, and refuses all who may not do everything. */
  admin(call: Call): AuthInfo | undefined;
  /** Who opened a stream, to be asked again and again. */
  stream(call: Call): StreamCaller;
}

/** That the token of a stream expires while it is open does not matter; that it is taken away does. */
export interface StreamCaller {
  /** As CallerSource.known. */
  known(): AuthInfo | undefined;
}

export interface CallersDependencies {
  readonly auth: AuthStore;
  readonly tokens: Pick<TokenKind, "find" | "isUndecided" | "whenDecided">;
  /** Clients are known by the common name of their certificates (--client-cert-auth). */
  readonly byCertificate: boolean;
  /** Told of each call with a token that is not valid. */
  readonly onInvalidToken?: (fingerprint: string) => void;
}

/** What a header list says of who calls. */
interface Credentials {
  readonly token: string | undefined;
  /** A gateway shows its own certificate, which says nothing about who uses it. */
  readonly isThroughGateway: boolean;
  holder: TokenHolder | undefined;
}

export class Callers implements CallerSource {
  readonly #parts: CallersDependencies;
  readonly #auth: AuthStore;
  // One is enough: calls of a connection come in rows, and reading a list costs less than remembering many.
  #lastHeaders: HeaderList = [];
  #last: Credentials = { token: undefined, isThroughGateway: false, holder: undefined };
  readonly #certificates = new WeakMap<Peer, AuthInfo>();

  constructor(parts: CallersDependencies) {
    this.#parts = parts;
    this.#auth = parts.auth;
  }

  of(call: Call): AuthInfo | undefined {
    if (!this.#auth.enabled) return undefined;
    const credentials = this.#credentialsOf(call.headers);
    const info = credentials.holder?.use(this.#auth);
    if (info !== undefined) return info;
    if (credentials.token !== undefined) return this.#ofToken(credentials, credentials.token);
    const isByCertificate = this.#parts.byCertificate && !credentials.isThroughGateway;
    return isByCertificate ? this.#ofCertificate(call.peer) : undefined;
  }

  known(call: Call): AuthInfo | undefined {
    const info = this.of(call);
    if (info === undefined && this.#auth.enabled) {
      throw new CallerRefusedError(EtcdErrors.userEmpty);
    }
    return info;
  }

  admin(call: Call): AuthInfo | undefined {
    const info = this.of(call);
    const refusal = this.#auth.checkAdmin(info);
    if (refusal) throw new CallerRefusedError(refusal);
    return info;
  }

  stream(call: Call): StreamCaller {
    let holder: TokenHolder | undefined;
    const known = (): AuthInfo | undefined => {
      if (!this.#auth.enabled) return undefined;
      const before = holder?.useExpired(this.#auth);
      if (before !== undefined) return before;
      const info = this.known(call);
      holder = this.#credentialsOf(call.headers).holder;
      return info;
    };
    return { known };
  }

  /** The call has a token that is not known here and may turn out valid in a moment. */
  isUndecided(call: Call): boolean {
    if (!this.#auth.enabled) return false;
    const { token, holder } = this.#credentialsOf(call.headers);
    if (token === undefined || holder?.use(this.#auth) !== undefined) return false;
    return this.#parts.tokens.isUndecided(token);
  }

  /** Resolves when that is decided; rejects with a StatusError when too much waits for it. */
  whenDecided(call: Call & Pick<ServerCall, "cancelled">): Promise<void> {
    const { token } = this.#credentialsOf(call.headers);
    if (token === undefined) return Promise.resolve();
    const sender = senderOf(call.peer.address);
    return this.#parts.tokens.whenDecided(token, { sender, isWanted: () => !call.cancelled });
  }

  #credentialsOf(headers: HeaderList): Credentials {
    if (headers === this.#lastHeaders) return this.#last;
    const credentials = readCredentials(headers);
    this.#lastHeaders = headers;
    this.#last = credentials;
    return credentials;
  }

  #ofToken(credentials: Credentials, token: string): AuthInfo {
    const holder = this.#parts.tokens.find(token);
    const info = holder?.use(this.#auth);
    if (info === undefined) {
      this.#parts.onInvalidToken?.(fingerprintOf(token));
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

/** What was read is not handed out when users or roles were changed meanwhile: who asks may not see it any more. */
export function refuseStale(auth: AuthStore, asker: AuthInfo | undefined): EtcdError | undefined {
  if (asker === undefined || asker.revision === 0) return undefined;
  return asker.revision === auth.revision ? undefined : EtcdErrors.authOldRevision;
}

/** For tests: authentication is off. */
export const anyCaller: CallerSource = {
  of: () => undefined,
  known: () => undefined,
  admin: () => undefined,
  stream: () => ({ known: () => undefined }),
};

/** The first value counts; as in etcd `token` goes before `authorization`, and "Bearer " is taken off both. */
export function tokenOf(headers: HeaderList): string | undefined {
  const value = firstValue(headers, "token") ?? firstValue(headers, "authorization");
  return value?.startsWith("Bearer ") ? value.slice("Bearer ".length) : value;
}

function readCredentials(headers: HeaderList): Credentials {
  const token = tokenOf(headers);
  // It matters where there is no token.
  const isThroughGateway =
    token === undefined && firstValue(headers, "grpcgateway-accept") !== undefined;
  return { token, isThroughGateway, holder: undefined };
}

function firstValue(headers: HeaderList, name: string): string | undefined {
  for (let i = 0; i + 1 < headers.length; i += 2) if (headers[i] === name) return headers[i + 1];
  return undefined;
}
