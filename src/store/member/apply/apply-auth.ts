// Applies the commands on users, roles and authentication itself. Each leaves its encoded reply in the writer, or
// returns why it was refused; the entries are etcd's, and so are the checks and their order.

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
import { CommandField } from "../replica-types.ts";
import type { Applying } from "./outcome.ts";

/** A logged command: source[start, end) is its request. */
export interface LoggedRequest {
  readonly field: number;
  readonly source: Uint8Array;
  readonly start: number;
  readonly end: number;
  /** Of its entry. */
  readonly index: number;
}

/** Only who may do everything may do these. */
const forAdmins: ReadonlySet<number> = new Set([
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

/** What the root role is shown to permit, whatever is stored for it. */
const everything = {
  permType: Permission_Type.READWRITE,
  key: new Uint8Array(0),
  rangeEnd: Uint8Array.of(0),
};

const emptyBody = new Uint8Array(0);

/** An encoded reply without its header, or why there is none. */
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

  apply(request: LoggedRequest, asker: AuthInfo, term: number): Applying {
    if (forAdmins.has(request.field)) {
      const refusal = this.#auth.checkAdmin(asker);
      if (refusal) return refusal;
    }
    if (request.field === CommandField.authRoleDelete) {
      const { source, start, end } = request;
      return this.#deleteRole(decodeRequest(rpc.AuthRoleDeleteRequest, source, start, end), term);
    }
    return this.#reply(this.#change(request) ?? this.#answer(request, asker), term);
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

  /** The commands whose reply holds nothing; undefined for the others. */
  #change(request: LoggedRequest): Outcome | undefined {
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

  /** The commands that ask something. */
  #answer(request: LoggedRequest, asker: AuthInfo): Outcome {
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
        return this.#getUser(request, asker);
      case CommandField.authRoleGet:
        return this.#getRole(request, asker);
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
        throw new Error(`the log holds a command of an unknown kind: field ${request.field}`);
    }
  }

  /** The password was looked at before the command was proposed; it is not in the log. */
  #authenticate({ source, start, end, index }: LoggedRequest): Outcome {
    const request = decodeRequest(InternalAuthenticateRequest, source, start, end);
    if (!this.#auth.enabled) return { refusal: EtcdErrors.authNotEnabled };
    const user = this.#auth.user(request.name);
    if (!user || user.noPassword) return { refusal: EtcdErrors.authFailed };
    if (request.simpleToken === "") return { body: emptyBody };
    // The entry before is the last that etcd counts as applied while it applies this one.
    const token = `${request.simpleToken}.${index - 1}`;
    this.#auth.onTokenAssigned?.(user.name, token);
    const reply = rpc.AuthenticateResponse.fromPartial({ token });
    return { body: rpc.AuthenticateResponse.encode(reply).finish() };
  }

  /** Users may look at themselves. */
  #getUser({ source, start, end }: LoggedRequest, asker: AuthInfo): Outcome {
    const { name } = decodeRequest(rpc.AuthUserGetRequest, source, start, end);
    const refusal = this.#auth.checkAdmin(asker);
    if (refusal && name !== asker.user) return { refusal };
    const user = this.#auth.user(name);
    if (!user) return { refusal: EtcdErrors.userNotFound };
    const reply = rpc.AuthUserGetResponse.fromPartial({ roles: [...user.roles] });
    return { body: rpc.AuthUserGetResponse.encode(reply).finish() };
  }

  /** And at the roles that they have. */
  #getRole({ source, start, end }: LoggedRequest, asker: AuthInfo): Outcome {
    const { role: name } = decodeRequest(rpc.AuthRoleGetRequest, source, start, end);
    const refusal = this.#auth.checkAdmin(asker);
    if (refusal && !this.#auth.hasRole(asker.user, name)) return { refusal };
    const role = this.#auth.role(name);
    if (!role) return { refusal: EtcdErrors.roleNotFound };
    const perm = name === rootRole ? [everything] : [...role.permissions];
    const reply = rpc.AuthRoleGetResponse.fromPartial({ perm });
    return { body: rpc.AuthRoleGetResponse.encode(reply).finish() };
  }
}

function outcomeOf(refusal: EtcdError | undefined): Outcome {
  return refusal ? { refusal } : { body: emptyBody };
}
