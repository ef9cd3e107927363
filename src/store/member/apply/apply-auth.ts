// Applies the commands that manage users, roles and authentication. Each command leaves its encoded
// reply in the writer or returns an error. The entry format, the checks and their order match etcd.

import type { Steps } from "../../../base/async/steps.ts";
import { decodeRequest } from "../../../wire/decode-request.ts";
import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";
import { Permission_Type } from "../../../wire/generated/auth.ts";
import { InternalAuthenticateRequest } from "../../../wire/generated/raft_internal.ts";
import * as rpc from "../../../wire/generated/rpc.ts";
import type { HeaderEncoder, ReplyWriter } from "../../../wire/reply-writer.ts";
import {
  addRole,
  addUser,
  changePassword,
  deleteRole,
  deleteUser,
  disableAuth,
  enableAuth,
  grantPermission,
  grantRole,
  revokePermission,
  revokeRole,
} from "../../auth/auth-changes.ts";
import type { AuthInfo } from "../../auth/auth-info.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import { rootRole } from "../../auth/user-permissions.ts";
import type { Store } from "../../mvcc/store.ts";
import { CommandField } from "./command-field.ts";
import type { ApplyResult } from "./outcome.ts";

/** A command from the log. Its encoded request is source[start, end). */
export interface LoggedRequest {
  readonly field: number;
  readonly source: Uint8Array;
  readonly start: number;
  readonly end: number;
  /** Index of the log entry that holds the command. */
  readonly index: number;
}

/** Commands that require the root role. */
const adminOnlyCommands: ReadonlySet<number> = new Set([
  CommandField.authEnable,
  CommandField.authDisable,
  CommandField.authUserAdd,
  CommandField.authUserDelete,
  CommandField.authUserChangePassword,
  CommandField.authUserGrantRole,
  CommandField.authUserRevokeRole,
  CommandField.authUserList,
  CommandField.authRoleAdd,
  CommandField.authRoleDelete,
  CommandField.authRoleGrantPermission,
  CommandField.authRoleRevokePermission,
  CommandField.authRoleList,
]);

/** The permission that RoleGet reports for the root role, regardless of what is stored for it. */
const rootPermission = {
  permType: Permission_Type.READWRITE,
  key: new Uint8Array(0),
  rangeEnd: Uint8Array.of(0),
};

const emptyBody = new Uint8Array(0);

/** An encoded reply without its header, or the error that the command failed with. */
type Outcome = { readonly body: Uint8Array } | { readonly refusal: EtcdError };

export class AuthApplier {
  readonly #auth: AuthStore;
  readonly #store: Store;
  readonly #header: HeaderEncoder;
  readonly #writer: ReplyWriter;

  constructor(auth: AuthStore, store: Store, header: HeaderEncoder, writer: ReplyWriter) {
    this.#auth = auth;
    this.#store = store;
    this.#header = header;
    this.#writer = writer;
  }

  apply(request: LoggedRequest, principal: AuthInfo, term: number): ApplyResult {
    if (adminOnlyCommands.has(request.field)) {
      const refusal = this.#auth.checkAdmin(principal);
      if (refusal) return refusal;
    }
    if (request.field === CommandField.authRoleDelete) {
      const { source, start, end } = request;
      return this.#deleteRole(decodeRequest(rpc.AuthRoleDeleteRequest, source, start, end), term);
    }
    return this.#reply(this.#applyMutation(request) ?? this.#applyQuery(request, principal), term);
  }

  *#deleteRole(request: rpc.AuthRoleDeleteRequest, term: number): Steps<EtcdError | undefined> {
    const txn = this.#store.begin();
    const refusal = yield* deleteRole(this.#auth, request);
    txn.end();
    return this.#reply(outcomeOf(refusal), term);
  }

  #reply(outcome: Outcome, term: number): EtcdError | undefined {
    if ("refusal" in outcome) return outcome.refusal;
    const revision = this.#store.currentRevision;
    this.#writer.begin(this.#header.size(revision, term) + outcome.body.length);
    this.#header.write(this.#writer, revision, term);
    this.#writer.raw(outcome.body);
    return undefined;
  }

  /**
   * Applies a command that changes users or roles and has an empty reply. Returns undefined for any
   * other command.
   */
  #applyMutation(request: LoggedRequest): Outcome | undefined {
    const auth = this.#auth;
    const { source, start, end } = request;
    const read = <T>(codec: { decode(bytes: Uint8Array): T }): T =>
      decodeRequest(codec, source, start, end);
    switch (request.field) {
      case CommandField.authEnable:
        return outcomeOf(enableAuth(auth));
      case CommandField.authDisable:
        disableAuth(auth);
        return outcomeOf(undefined);
      case CommandField.authUserAdd:
        return outcomeOf(addUser(auth, read(rpc.AuthUserAddRequest)));
      case CommandField.authUserDelete:
        return outcomeOf(deleteUser(auth, read(rpc.AuthUserDeleteRequest)));
      case CommandField.authUserChangePassword:
        return outcomeOf(changePassword(auth, read(rpc.AuthUserChangePasswordRequest)));
      case CommandField.authUserGrantRole:
        return outcomeOf(grantRole(auth, read(rpc.AuthUserGrantRoleRequest)));
      case CommandField.authUserRevokeRole:
        return outcomeOf(revokeRole(auth, read(rpc.AuthUserRevokeRoleRequest)));
      case CommandField.authRoleAdd:
        return outcomeOf(addRole(auth, read(rpc.AuthRoleAddRequest)));
      case CommandField.authRoleGrantPermission:
        return outcomeOf(grantPermission(auth, read(rpc.AuthRoleGrantPermissionRequest)));
      case CommandField.authRoleRevokePermission:
        return outcomeOf(revokePermission(auth, read(rpc.AuthRoleRevokePermissionRequest)));
      default:
        return undefined;
    }
  }

  /** Applies a command whose reply carries data. */
  #applyQuery(request: LoggedRequest, principal: AuthInfo): Outcome {
    const auth = this.#auth;
    switch (request.field) {
      case CommandField.authenticate:
        return this.#authenticate(request);
      case CommandField.authStatus: {
        const { enabled, revision: authRevision } = auth;
        const reply = rpc.AuthStatusResponse.fromPartial({ enabled, authRevision });
        return { body: rpc.AuthStatusResponse.encode(reply).finish() };
      }
      case CommandField.authUserGet:
        return this.#getUser(request, principal);
      case CommandField.authRoleGet:
        return this.#getRole(request, principal);
      case CommandField.authUserList: {
        const users = auth.users().map(({ name }) => name);
        const reply = rpc.AuthUserListResponse.fromPartial({ users });
        return { body: rpc.AuthUserListResponse.encode(reply).finish() };
      }
      case CommandField.authRoleList: {
        const roles = auth.roles().map(({ name }) => name);
        const reply = rpc.AuthRoleListResponse.fromPartial({ roles });
        return { body: rpc.AuthRoleListResponse.encode(reply).finish() };
      }
      default:
        throw new Error(`the log contains an unknown command: field ${request.field}`);
    }
  }

  /**
   * Applies a login. The password was verified before the command was proposed and is not in the
   * log.
   */
  #authenticate({ source, start, end, index }: LoggedRequest): Outcome {
    const request = decodeRequest(InternalAuthenticateRequest, source, start, end);
    if (!this.#auth.enabled) return { refusal: EtcdErrors.authNotEnabled };
    const user = this.#auth.user(request.name);
    if (!user || user.noPassword) return { refusal: EtcdErrors.authFailed };
    if (request.simpleToken === "") return { body: emptyBody };
    // etcd suffixes the token with its applied index, which at this point is still that of the
    // previous entry.
    const token = `${request.simpleToken}.${index - 1}`;
    this.#auth.onTokenAssigned?.(user.name, token);
    const reply = rpc.AuthenticateResponse.fromPartial({ token });
    return { body: rpc.AuthenticateResponse.encode(reply).finish() };
  }

  /** Returns a user's roles. Users without the root role may only query themselves. */
  #getUser({ source, start, end }: LoggedRequest, principal: AuthInfo): Outcome {
    const { name } = decodeRequest(rpc.AuthUserGetRequest, source, start, end);
    const refusal = this.#auth.checkAdmin(principal);
    if (refusal && name !== principal.user) return { refusal };
    const user = this.#auth.user(name);
    if (!user) return { refusal: EtcdErrors.userNotFound };
    const reply = rpc.AuthUserGetResponse.fromPartial({ roles: [...user.roles] });
    return { body: rpc.AuthUserGetResponse.encode(reply).finish() };
  }

  /**
   * Returns a role's permissions. Users without the root role may only query the roles that they
   * have.
   */
  #getRole({ source, start, end }: LoggedRequest, principal: AuthInfo): Outcome {
    const { role: name } = decodeRequest(rpc.AuthRoleGetRequest, source, start, end);
    const refusal = this.#auth.checkAdmin(principal);
    if (refusal && !this.#auth.hasRole(principal.user, name)) return { refusal };
    const role = this.#auth.role(name);
    if (!role) return { refusal: EtcdErrors.roleNotFound };
    const perm = name === rootRole ? [rootPermission] : [...role.permissions];
    const reply = rpc.AuthRoleGetResponse.fromPartial({ perm });
    return { body: rpc.AuthRoleGetResponse.encode(reply).finish() };
  }
}

function outcomeOf(refusal: EtcdError | undefined): Outcome {
  return refusal ? { refusal } : { body: emptyBody };
}
