// The Auth service: users, roles and logins. Requests go through the Raft log and are authorized
// when they are applied. Passwords are hashed or verified before the proposal, so a log entry never
// contains a plaintext password. Passwords and tokens are never logged.

import type { Logger } from "../../../base/log/logger.ts";
import { RateLimitedLogger } from "../../../base/log/rate-limited-logger.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { CallContext } from "../../../rpc/grpc/server-types.ts";
import type { MessageType } from "../../../rpc/grpc/types.ts";
import { EtcdErrors, isEtcdError, outOfService, toStatusError } from "../../../wire/errors.ts";
import { InternalAuthenticateRequest } from "../../../wire/generated/raft_internal.ts";
import * as rpc from "../../../wire/generated/rpc.ts";
import { CommandField } from "../../member/apply/command-field.ts";
import type { Replica } from "../../member/replica/replica.ts";
import type { TypedHandlers } from "../service-handlers.ts";
import type { CallerSource } from "./callers.ts";
import { senderOf } from "./fair-queue.ts";
import type { PasswordWorkers, Requester } from "./password-workers.ts";
import type { TokenProvider } from "./token-provider.ts";

type Handlers = TypedHandlers<typeof rpc.AuthDefinition>;

interface MethodCodecs<Request, Response> {
  readonly requestType: Pick<MessageType<Request>, "encode">;
  readonly responseType: Pick<MessageType<Response>, "decode">;
}

export type AuthReplica = Pick<
  Replica,
  "auth" | "header" | "proposeAsync" | "readIndexAsync" | "canReadNow" | "appliedIndex" | "fullDisk"
>;

export interface AuthServiceOptions {
  readonly bcryptCost: number;
}

export interface AuthServiceDependencies {
  readonly replica: AuthReplica;
  readonly callers: CallerSource;
  readonly passwords: Pick<PasswordWorkers, "hash" | "isMatch">;
  readonly tokens: Pick<TokenProvider, "newSeed" | "issue">;
  readonly log: Pick<Logger, "warn">;
  readonly clock: Clock;
  /** Logs in through the leader while this member sends its clients away (see login-relay.ts). */
  readonly relay?:
    | { isNeeded(): boolean; send(entry: Uint8Array): Promise<Uint8Array> }
    | undefined;
}

/**
 * etcd has no gRPC status for this error, so its server returns the bare text with the code
 * UNKNOWN.
 */
const noPasswordUser = "auth: authentication failed, password was given for no password user";
/**
 * Maximum attempts of one login. A retry is needed only when users or roles change during the
 * login.
 */
const maxAttempts = 10;
const maxLoggedNameLength = 256;
/** These failures of a login say nothing about its password, so they are not logged. */
const excusedErrors = [outOfService, EtcdErrors.authNotEnabled, EtcdErrors.canceled];
const { methods } = rpc.AuthDefinition;

export class AuthService implements Handlers {
  readonly #options: AuthServiceOptions;
  readonly #dependencies: AuthServiceDependencies;
  /**
   * The hash that is compared when the user does not exist, so that timing does not reveal which
   * users exist.
   */
  #dummyHash: Promise<string> | undefined;
  /** In a container, these lines share their output with the audit log, which they must not displace. */
  readonly #failures: RateLimitedLogger;

  constructor(options: AuthServiceOptions, dependencies: AuthServiceDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#failures = new RateLimitedLogger({ maxLines: 10, periodMs: 60_000 }, dependencies.clock);
  }

  readonly authStatus: Handlers["authStatus"] = async (_request, call) => {
    const { replica, callers } = this.#dependencies;
    callers.of(call);
    await replica.readIndexAsync(call);
    const { enabled, revision: authRevision } = replica.auth;
    return { header: replica.header(), enabled, authRevision };
  };

  readonly authenticate: Handlers["authenticate"] = async (request, call) => {
    const { replica, log, relay } = this.#dependencies;
    const logIn = (propose: (entry: Uint8Array) => Promise<Uint8Array>) =>
      this.#logIn(request, requesterOf(call), propose).catch((error: unknown) => {
        const isExcused = excusedErrors.some((excused) => isEtcdError(error, excused));
        if (error instanceof StatusError && !isExcused) {
          const user = request.name.slice(0, maxLoggedNameLength);
          this.#failures.log((suppressed) =>
            log.warn("invalid authentication was requested", {
              user,
              error,
              ...(suppressed > 0 && { suppressed }),
            }),
          );
        }
        throw error;
      });
    // This member's users may be outdated, so the failure of a relayed login is not final.
    const relayed = relay?.isNeeded() && (await logIn(relay.send).catch(() => undefined));
    if (relayed) return relayed;
    await replica.readIndexAsync(call);
    return logIn((entry) =>
      replica.proposeAsync(CommandField.authenticate, entry, undefined, call),
    );
  };

  readonly authEnable = this.#proposer("authEnable", methods.authEnable);
  readonly authDisable = this.#proposer("authDisable", methods.authDisable);

  readonly userAdd: Handlers["userAdd"] = async (request, call) => {
    const hashed = request.options?.noPassword ? request : await this.#hashed(request, call);
    return this.#propose("authUserAdd", methods.userAdd, hashed, call);
  };

  readonly userChangePassword: Handlers["userChangePassword"] = async (request, call) => {
    const hashed = request.password === "" ? request : await this.#hashed(request, call);
    return this.#propose("authUserChangePassword", methods.userChangePassword, hashed, call);
  };

  readonly userGet = this.#proposer("authUserGet", methods.userGet);
  readonly userList = this.#proposer("authUserList", methods.userList);
  readonly userDelete = this.#proposer("authUserDelete", methods.userDelete);
  readonly userGrantRole = this.#proposer("authUserGrantRole", methods.userGrantRole);
  readonly userRevokeRole = this.#proposer("authUserRevokeRole", methods.userRevokeRole);
  readonly roleAdd = this.#proposer("authRoleAdd", methods.roleAdd);
  readonly roleGet = this.#proposer("authRoleGet", methods.roleGet);
  readonly roleList = this.#proposer("authRoleList", methods.roleList);
  readonly roleDelete = this.#proposer("authRoleDelete", methods.roleDelete);
  readonly roleGrantPermission = this.#proposer(
    "authRoleGrantPermission",
    methods.roleGrantPermission,
  );
  readonly roleRevokePermission = this.#proposer(
    "authRoleRevokePermission",
    methods.roleRevokePermission,
  );

  /** Returns a handler that proposes its request unchanged. */
  #proposer<Request, Response>(
    field: keyof typeof CommandField,
    method: MethodCodecs<Request, Response>,
  ): (request: Request, call: CallContext) => Promise<Response> {
    return (request, call) => this.#propose(field, method, request, call);
  }

  async #propose<Request, Response>(
    field: keyof typeof CommandField,
    { requestType, responseType }: MethodCodecs<Request, Response>,
    request: Request,
    call: CallContext,
  ): Promise<Response> {
    const message = requestType.encode(request).finish();
    const { replica, callers } = this.#dependencies;
    const reply = await replica.proposeAsync(CommandField[field], message, callers.of(call), call);
    return responseType.decode(reply);
  }

  /** Returns a copy of the request in which a bcrypt hash replaces the password. */
  async #hashed<Request extends { readonly password: string }>(
    request: Request,
    call: CallContext,
  ): Promise<Request> {
    // Reject an invalid token before spending CPU time on bcrypt.
    this.#dependencies.callers.of(call);
    const { bcryptCost } = this.#options;
    const hash = await this.#dependencies.passwords.hash(
      request.password,
      bcryptCost,
      requesterOf(call),
    );
    return { ...request, password: "", hashedPassword: Buffer.from(hash).toString("base64") };
  }

  /**
   * Verifies the password and issues a token. Retries if the auth revision changed in between,
   * because the password may have changed.
   */
  async #logIn(
    { name, password }: rpc.AuthenticateRequest,
    requester: Requester,
    propose: (entry: Uint8Array) => Promise<Uint8Array>,
  ): Promise<rpc.AuthenticateResponse> {
    const { replica, tokens } = this.#dependencies;
    for (let attempt = 0; attempt < maxAttempts; attempt++) {
      const checkedRevision = await this.#checkPassword(name, password, requester);
      const simpleToken = tokens.newSeed();
      const entry = InternalAuthenticateRequest.encode({
        name,
        password: "",
        simpleToken,
      }).finish();
      // A single member need not replicate a login, and a full disk must not lock out its readers.
      const isLocal = () => replica.fullDisk !== undefined && replica.canReadNow();
      const reply = isLocal()
        ? undefined
        : await propose(entry).catch((error: unknown) =>
            isLocal() ? undefined : Promise.reject(error),
          );
      if (checkedRevision !== replica.auth.revision) continue;
      if (reply === undefined) {
        const token = `${simpleToken}.${replica.appliedIndex - 1}`;
        replica.auth.onTokenAssigned?.(name, token);
        return { header: replica.header(), token: await tokens.issue(name, token) };
      }
      const response = rpc.AuthenticateResponse.decode(reply);
      return { ...response, token: await tokens.issue(name, response.token) };
    }
    throw toStatusError(EtcdErrors.authOldRevision);
  }

  /**
   * Returns the auth revision at which the password was verified. Throws if the password is wrong.
   */
  async #checkPassword(name: string, password: string, requester: Requester): Promise<number> {
    const { auth } = this.#dependencies.replica;
    if (!auth.enabled) throw toStatusError(EtcdErrors.authNotEnabled);
    const user = auth.user(name);
    if (user?.noPassword) throw new StatusError(Status.UNKNOWN, noPasswordUser);
    const { revision } = auth;
    const hash = user?.passwordHash ?? (await this.#getDummyHash(requester));
    const isMatch = await this.#dependencies.passwords.isMatch(password, hash, requester);
    if (!isMatch || user === undefined) throw toStatusError(EtcdErrors.authFailed);
    return revision;
  }

  async #getDummyHash(requester: Requester): Promise<string> {
    const { passwords } = this.#dependencies;
    this.#dummyHash ??= passwords.hash("", this.#options.bcryptCost, {
      sender: requester.sender,
    });
    try {
      return await this.#dummyHash;
    } catch (error) {
      this.#dummyHash = undefined;
      throw error;
    }
  }
}

function requesterOf(call: CallContext): Requester {
  return { sender: senderOf(call.peer.address), isWanted: () => !call.cancelled };
}
