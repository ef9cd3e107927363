// The Auth service: users, roles and logins. Requests go through the Raft log and are authorized
// when they are applied. Passwords are hashed or verified before the proposal, so a log entry never
// contains a plaintext password. Passwords and tokens are never logged.

import type { Logger } from "../../../base/log/logger.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { CallContext, MessageType } from "../../../rpc/grpc/types.ts";
import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import { InternalAuthenticateRequest } from "../../../wire/generated/raft_internal.ts";
import * as rpc from "../../../wire/generated/rpc.ts";
import type { AuthInfo } from "../../auth/auth-info.ts";
import { CommandField, type Replica } from "../../member/replica-types.ts";
import type { TypedHandlers } from "../service-handlers.ts";
import type { CallerSource } from "./callers.ts";
import { senderOf } from "./fair-queue.ts";
import type { PasswordWorkers, Requester } from "./password-workers.ts";
import type { TokenProvider } from "./token-provider.ts";

type Handlers = TypedHandlers<typeof rpc.AuthDefinition>;

export type AuthReplica = Pick<Replica, "auth" | "header" | "proposeAsync" | "readIndexAsync">;

export interface AuthServiceOptions {
  readonly bcryptCost: number;
}

export interface AuthServiceDependencies {
  readonly replica: AuthReplica;
  readonly callers: CallerSource;
  readonly passwords: Pick<PasswordWorkers, "hash" | "isMatch">;
  readonly tokens: Pick<TokenProvider, "newSeed" | "issue">;
  readonly log: Pick<Logger, "warn">;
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

export class AuthService implements Handlers {
  readonly #options: AuthServiceOptions;
  readonly #dependencies: AuthServiceDependencies;
  /**
   * The hash that is compared when the user does not exist, so that timing does not reveal which
   * users exist.
   */
  #dummyHash: Promise<string> | undefined;

  constructor(options: AuthServiceOptions, dependencies: AuthServiceDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
  }

  readonly authStatus: Handlers["authStatus"] = async (_request, call) => {
    const { replica, callers } = this.#dependencies;
    callers.of(call);
    await replica.readIndexAsync();
    const { enabled, revision: authRevision } = replica.auth;
    return { header: replica.header(), enabled, authRevision };
  };

  readonly authenticate: Handlers["authenticate"] = async (request, call) => {
    const { replica, log } = this.#dependencies;
    await replica.readIndexAsync();
    try {
      return await this.#logIn(request, requesterOf(call));
    } catch (error) {
      if (error instanceof StatusError && error.message !== EtcdErrors.authNotEnabled.message) {
        log.warn("invalid authentication was requested", { user: request.name, error });
      }
      throw error;
    }
  };

  readonly authEnable: Handlers["authEnable"] = (request, call) =>
    this.#propose("authEnable", rpc.AuthEnableRequest, rpc.AuthEnableResponse, request, call);

  readonly authDisable: Handlers["authDisable"] = (request, call) =>
    this.#propose("authDisable", rpc.AuthDisableRequest, rpc.AuthDisableResponse, request, call);

  readonly userAdd: Handlers["userAdd"] = async (request, call) => {
    const hashed = request.options?.noPassword ? request : await this.#hashed(request, call);
    return this.#propose(
      "authUserAdd",
      rpc.AuthUserAddRequest,
      rpc.AuthUserAddResponse,
      hashed,
      call,
    );
  };

  readonly userChangePassword: Handlers["userChangePassword"] = async (request, call) => {
    const hashed = request.password === "" ? request : await this.#hashed(request, call);
    const reply = rpc.AuthUserChangePasswordResponse;
    return this.#propose(
      "authUserChangePassword",
      rpc.AuthUserChangePasswordRequest,
      reply,
      hashed,
      call,
    );
  };

  readonly userGet: Handlers["userGet"] = (request, call) =>
    this.#propose("authUserGet", rpc.AuthUserGetRequest, rpc.AuthUserGetResponse, request, call);

  readonly userList: Handlers["userList"] = (request, call) =>
    this.#propose("authUserList", rpc.AuthUserListRequest, rpc.AuthUserListResponse, request, call);

  readonly userDelete: Handlers["userDelete"] = (request, call) =>
    this.#propose(
      "authUserDelete",
      rpc.AuthUserDeleteRequest,
      rpc.AuthUserDeleteResponse,
      request,
      call,
    );

  readonly userGrantRole: Handlers["userGrantRole"] = (request, call) =>
    this.#propose(
      "authUserGrantRole",
      rpc.AuthUserGrantRoleRequest,
      rpc.AuthUserGrantRoleResponse,
      request,
      call,
    );

  readonly userRevokeRole: Handlers["userRevokeRole"] = (request, call) =>
    this.#propose(
      "authUserRevokeRole",
      rpc.AuthUserRevokeRoleRequest,
      rpc.AuthUserRevokeRoleResponse,
      request,
      call,
    );

  readonly roleAdd: Handlers["roleAdd"] = (request, call) =>
    this.#propose("authRoleAdd", rpc.AuthRoleAddRequest, rpc.AuthRoleAddResponse, request, call);

  readonly roleGet: Handlers["roleGet"] = (request, call) =>
    this.#propose("authRoleGet", rpc.AuthRoleGetRequest, rpc.AuthRoleGetResponse, request, call);

  readonly roleList: Handlers["roleList"] = (request, call) =>
    this.#propose("authRoleList", rpc.AuthRoleListRequest, rpc.AuthRoleListResponse, request, call);

  readonly roleDelete: Handlers["roleDelete"] = (request, call) =>
    this.#propose(
      "authRoleDelete",
      rpc.AuthRoleDeleteRequest,
      rpc.AuthRoleDeleteResponse,
      request,
      call,
    );

  readonly roleGrantPermission: Handlers["roleGrantPermission"] = (request, call) =>
    this.#propose(
      "authRoleGrantPermission",
      rpc.AuthRoleGrantPermissionRequest,
      rpc.AuthRoleGrantPermissionResponse,
      request,
      call,
    );

  readonly roleRevokePermission: Handlers["roleRevokePermission"] = (request, call) =>
    this.#propose(
      "authRoleRevokePermission",
      rpc.AuthRoleRevokePermissionRequest,
      rpc.AuthRoleRevokePermissionResponse,
      request,
      call,
    );

  async #propose<Request, Response>(
    field: keyof typeof CommandField,
    requestType: Pick<MessageType<Request>, "encode">,
    responseType: Pick<MessageType<Response>, "decode">,
    request: Request,
    call: CallContext,
  ): Promise<Response> {
    const message = requestType.encode(request).finish();
    const principal = this.#dependencies.callers.of(call);
    return responseType.decode(await this.#proposeAs(field, message, principal));
  }

  #proposeAs(
    field: keyof typeof CommandField,
    message: Uint8Array,
    principal: AuthInfo | undefined,
  ): Promise<Uint8Array> {
    return this.#dependencies.replica.proposeAsync(CommandField[field], message, principal);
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
      const reply = await this.#proposeAs("authenticate", entry, undefined);
      if (checkedRevision !== replica.auth.revision) continue;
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
