// Tests that permissions are checked at apply time, for the user in the command's header. Also
// tests that the user and role commands answer as etcd does.

import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { StatusError } from "../../../base/status.ts";
import { type EtcdErrorName, EtcdErrors } from "../../../wire/errors.ts";
import { Permission_Type } from "../../../wire/generated/auth.ts";
import { InternalAuthenticateRequest } from "../../../wire/generated/raft_internal.ts";
import * as rpc from "../../../wire/generated/rpc.ts";
import { AuthInfo } from "../../auth/auth-info.ts";
import {
  bytes,
  type Command,
  MemberWorld,
  putCommand,
  revokeCommand,
} from "../testing/member-world.ts";
import { checkLease } from "./auth-gate.ts";
import { CommandField } from "./command-field.ts";
import { isUnfinished } from "./outcome.ts";

const { READ, WRITE, READWRITE } = Permission_Type;
const hashedPassword = Buffer.from("$2a$04$hash").toString("base64");

interface Codec<T> {
  encode(message: T): { finish(): Uint8Array };
  fromPartial(object: object): T;
}

let world: MemberWorld;

beforeEach(async () => {
  world = new MemberWorld();
  await world.open();
});

afterEach(async () => {
  await world.close();
});

function command<T>(field: CommandField, codec: Codec<T>, request: object = {}): Command {
  return [field, codec.encode(codec.fromPartial(request)).finish()];
}

const commands = {
  enable: () => command(CommandField.authEnable, rpc.AuthEnableRequest),
  disable: () => command(CommandField.authDisable, rpc.AuthDisableRequest),
  status: () => command(CommandField.authStatus, rpc.AuthStatusRequest),
  userAdd: (name: string, more: object = { hashedPassword }) =>
    command(CommandField.authUserAdd, rpc.AuthUserAddRequest, { name, ...more }),
  userGet: (name: string) => command(CommandField.authUserGet, rpc.AuthUserGetRequest, { name }),
  userList: () => command(CommandField.authUserList, rpc.AuthUserListRequest),
  userDelete: (name: string) =>
    command(CommandField.authUserDelete, rpc.AuthUserDeleteRequest, { name }),
  password: (name: string) =>
    command(CommandField.authUserChangePassword, rpc.AuthUserChangePasswordRequest, {
      name,
      hashedPassword,
    }),
  grantRole: (user: string, role: string) =>
    command(CommandField.authUserGrantRole, rpc.AuthUserGrantRoleRequest, { user, role }),
  revokeRole: (name: string, role: string) =>
    command(CommandField.authUserRevokeRole, rpc.AuthUserRevokeRoleRequest, { name, role }),
  roleAdd: (name: string) => command(CommandField.authRoleAdd, rpc.AuthRoleAddRequest, { name }),
  roleGet: (role: string) => command(CommandField.authRoleGet, rpc.AuthRoleGetRequest, { role }),
  roleList: () => command(CommandField.authRoleList, rpc.AuthRoleListRequest),
  roleDelete: (role: string) =>
    command(CommandField.authRoleDelete, rpc.AuthRoleDeleteRequest, { role }),
  permit: (name: string, permType: Permission_Type, key: string, rangeEnd = "") =>
    command(CommandField.authRoleGrantPermission, rpc.AuthRoleGrantPermissionRequest, {
      name,
      perm: { permType, key: bytes(key), rangeEnd: bytes(rangeEnd) },
    }),
  forbid: (role: string, key: string, rangeEnd = "") =>
    command(CommandField.authRoleRevokePermission, rpc.AuthRoleRevokePermissionRequest, {
      role,
      key: bytes(key),
      rangeEnd: bytes(rangeEnd),
    }),
  authenticate: (name: string, simpleToken: string) =>
    command(CommandField.authenticate, InternalAuthenticateRequest, { name, simpleToken }),
  delete: (key: string, rangeEnd = "", prevKv = false) =>
    command(CommandField.deleteRange, rpc.DeleteRangeRequest, {
      key: bytes(key),
      rangeEnd: bytes(rangeEnd),
      prevKv,
    }),
  txn: (request: object) => command(CommandField.txn, rpc.TxnRequest, request),
};

/** Returns a principal for `user` at the current auth revision. */
function as(user: string): AuthInfo {
  return new AuthInfo(user, world.replica.auth.revision);
}

function run(command: Command, principal?: AuthInfo): Promise<Uint8Array> {
  return world.replica.proposeAsync(...command, principal);
}

/** Runs a command and returns "ok" or the name of its error. */
async function outcome(command: Command, principal?: AuthInfo): Promise<string> {
  try {
    await run(command, principal);
    return "ok";
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    const known = Object.entries(EtcdErrors).find(
      ([, { code, message }]) => code === error.code && message === error.message,
    );
    return known ? known[0] : `${error.code} ${error.message}`;
  }
}

const denied: EtcdErrorName = "permissionDenied";

/**
 * Enables auth with two users. root may do everything. ada may read [a, c), write w, and read and
 * write all keys from x on.
 */
async function enable(): Promise<void> {
  await run(commands.userAdd("root"));
  await run(commands.grantRole("root", "root"));
  await run(commands.userAdd("ada"));
  await run(commands.roleAdd("r"));
  await run(commands.permit("r", READ, "a", "c"));
  await run(commands.permit("r", WRITE, "w"));
  await run(commands.permit("r", READWRITE, "x", "\0"));
  await run(commands.grantRole("ada", "r"));
  await run(commands.enable());
}

describe("keys", () => {
  beforeEach(async () => {
    for (const key of ["a", "w", "x"]) await world.put(key, "old");
    await enable();
  });

  test("a put needs write permission, and read permission for prevKv", async () => {
    expect(await outcome(putCommand("w", "1"))).toBe("userEmpty");
    expect(await outcome(putCommand("w", "1"), as("eve"))).toBe(denied);
    expect(await outcome(putCommand("a", "1"), as("ada"))).toBe(denied);
    expect(await outcome(putCommand("w", "1", { prevKv: true }), as("ada"))).toBe(denied);
    expect(await outcome(putCommand("w", "1"), as("ada"))).toBe("ok");
    expect(await outcome(putCommand("x", "1", { prevKv: true }), as("ada"))).toBe("ok");
    expect(await outcome(putCommand("a", "1", { prevKv: true }), as("root"))).toBe("ok");
    expect(world.all().map(({ key, value }) => `${key}=${value}`)).toEqual(["a=1", "w=1", "x=1"]);
  });

  test("a delete needs permission for its whole range", async () => {
    expect(await outcome(commands.delete("w", "\0"), as("ada"))).toBe(denied);
    expect(await outcome(commands.delete("w", "", true), as("ada"))).toBe(denied);
    expect(await outcome(commands.delete("w"), as("ada"))).toBe("ok");
    expect(await outcome(commands.delete("x", "\0", true), as("ada"))).toBe("ok");
    expect(await outcome(commands.delete("\0", "\0"), as("root"))).toBe("ok");
    expect(world.all()).toEqual([]);
  });

  test("a transaction needs permission for every compare and every branch", async () => {
    const put = (key: string) => ({
      request: { $case: "requestPut", value: { key: bytes(key), value: bytes("t") } },
    });
    const range = (key: string) => ({
      request: { $case: "requestRange", value: { key: bytes(key) } },
    });
    const remove = (key: string, prevKv = false) => ({
      request: { $case: "requestDeleteRange", value: { key: bytes(key), prevKv } },
    });
    const nested = (request: object) => ({ request: { $case: "requestTxn", value: request } });
    const compare = (key: string) => [
      { key: bytes(key), target: 0, targetUnion: { $case: "version", version: 1n } },
    ];
    const check = (request: object) => outcome(commands.txn(request), as("ada"));
    expect(await check({ success: [put("w"), range("b")] })).toBe("ok");
    expect(await check({ success: [put("w")], failure: [put("a")] })).toBe(denied);
    expect(await check({ compare: compare("w"), success: [] })).toBe(denied);
    expect(await check({ compare: compare("a"), success: [] })).toBe("ok");
    expect(await check({ success: [range("w")] })).toBe(denied);
    expect(await check({ success: [remove("w")] })).toBe("ok");
    expect(await check({ success: [remove("w", true)] })).toBe(denied);
    expect(await check({ success: [nested({ failure: [put("a")] })] })).toBe(denied);
    expect(await outcome(commands.txn({ success: [put("a")] }))).toBe("userEmpty");
    expect(await outcome(commands.txn({}))).toBe("ok");
    expect(world.get("a")).toBe("old");
  });

  test("checks a command against the permissions in effect when it is applied", async () => {
    const before = as("ada");
    await run(commands.roleAdd("another"), as("root"));
    expect(await outcome(putCommand("w", "1"), before)).toBe("authOldRevision");
    expect(await outcome(commands.delete("x", "\0"), before)).toBe("authOldRevision");
    expect(await outcome(putCommand("w", "1"), as("ada"))).toBe("ok");
    await run(commands.forbid("r", "w"), as("root"));
    expect(await outcome(putCommand("w", "2"), as("ada"))).toBe(denied);
    await run(commands.disable(), as("root"));
    expect(await outcome(putCommand("a", "2"))).toBe("ok");
    expect(await outcome(putCommand("w", "3"), before)).toBe("ok");
  });
});

describe("leases", () => {
  beforeEach(enable);

  test("revoking a lease or attaching a key needs write permission on all its keys", async () => {
    await run([
      CommandField.leaseGrant,
      rpc.LeaseGrantRequest.encode({ ID: 7n, TTL: 60 }).finish(),
    ]);
    const put = (key: string, user: string) =>
      outcome(putCommand(key, "1", { lease: 7n }), as(user));
    expect(await put("w", "ada")).toBe("ok");
    expect(await put("x", "ada")).toBe("ok");
    expect(await put("a", "root")).toBe("ok");
    expect(await put("x", "ada")).toBe(denied);
    const txn = { request: { $case: "requestPut", value: { key: bytes("y"), lease: 7n } } };
    expect(await outcome(commands.txn({ success: [txn] }), as("ada"))).toBe(denied);
    expect(await outcome(revokeCommand(7n), as("ada"))).toBe(denied);
    expect(await outcome(revokeCommand(7n))).toBe("userEmpty");
    await run(commands.delete("a"), as("root"));
    expect(await put("y", "ada")).toBe("ok");
    const before = as("ada");
    await run(commands.permit("r", READ, "q"), as("root"));
    expect(await outcome(revokeCommand(7n), before)).toBe("authOldRevision");
    await run(commands.forbid("r", "w"), as("root"));
    expect(await outcome(revokeCommand(7n), as("ada"))).toBe(denied);
    expect(await outcome(revokeCommand(7n), as("root"))).toBe("ok");
    expect(await outcome(revokeCommand(7n), as("ada"))).toBe("leaseNotFound");
    expect(world.all()).toEqual([]);
  });

  test("checks the keys of a large lease in steps, unless one permission covers them all", async () => {
    await world.grant(7n, 60);
    const putAll = (keys: string[]) =>
      commands.txn({
        success: keys.map((key) => ({
          request: { $case: "requestPut", value: { key: bytes(key), lease: 7n } },
        })),
      });
    const check = () => checkLease(world.replica.auth, world.replica.lessor, as("ada"), 7n);
    await run(putAll(Array.from({ length: 3000 }, (_, i) => `x${i}`)), as("root"));
    expect(check()).toBeUndefined();
    for (const asked of [putCommand("y", "1", { lease: 7n }), putAll(["z"]), revokeCommand(7n)]) {
      await run(putAll(["w", "a"]), as("root"));
      expect(await outcome(asked, as("ada"))).toBe(denied);
      await run(commands.delete("a"), as("root"));
      expect(isUnfinished(check())).toBe(true);
      const revision = world.replica.store.currentRevision;
      await run(asked, as("ada"));
      expect(world.replica.store.currentRevision).toBe(revision + 1);
    }
    expect(world.all()).toEqual([]);
  });

  test("any user may revoke an empty lease, and a denied key is reported before a missing lease", async () => {
    await run([
      CommandField.leaseGrant,
      rpc.LeaseGrantRequest.encode({ ID: 7n, TTL: 60 }).finish(),
    ]);
    expect(await outcome(putCommand("a", "1", { lease: 8n }), as("ada"))).toBe(denied);
    expect(await outcome(putCommand("w", "1", { lease: 8n }), as("ada"))).toBe("leaseNotFound");
    expect(await outcome(revokeCommand(7n), as("eve"))).toBe("ok");
  });

  test("an expired lease deletes its keys regardless of permissions", async () => {
    await run([CommandField.leaseGrant, rpc.LeaseGrantRequest.encode({ ID: 7n, TTL: 2 }).finish()]);
    await run(putCommand("a", "1", { lease: 7n }), as("root"));
    expect(world.get("a")).toBe("1");
    await world.pass(4000);
    expect(world.get("a")).toBeUndefined();
  });
});

describe("users and roles", () => {
  test("only root may change and list them, even with an old auth revision", async () => {
    await enable();
    const admin = [
      commands.enable(),
      commands.userAdd(""),
      commands.userDelete("nobody"),
      commands.password("nobody"),
      commands.grantRole("nobody", "r"),
      commands.revokeRole("nobody", "r"),
      commands.roleAdd(""),
      commands.roleDelete("nothing"),
      commands.permit("nothing", READ, "k"),
      commands.forbid("nothing", "k"),
      commands.userList(),
      commands.roleList(),
      commands.disable(),
    ];
    for (const one of admin) {
      expect(await outcome(one)).toBe("userEmpty");
      expect(await outcome(one, as("eve"))).toBe("userNotFound");
      expect(await outcome(one, as("ada"))).toBe(denied);
    }
    // Admin commands do not check the auth revision.
    const outcomes = [];
    for (const one of admin) outcomes.push(await outcome(one, new AuthInfo("root", 1)));
    expect(outcomes).toEqual([
      "ok",
      "userEmpty",
      "userNotFound",
      "userNotFound",
      "userNotFound",
      "userNotFound",
      "roleEmpty",
      "roleNotFound",
      "roleNotFound",
      "roleNotFound",
      "ok",
      "ok",
      "ok",
    ]);
    expect(world.replica.auth.enabled).toBe(false);
  });

  test("users may read their own record and their own roles", async () => {
    await enable();
    expect(await outcome(commands.userGet("root"))).toBe("userEmpty");
    expect(await outcome(commands.userGet("root"), as("ada"))).toBe(denied);
    expect(await outcome(commands.userGet("eve"), as("eve"))).toBe("userNotFound");
    expect(await outcome(commands.userGet("eve"), as("root"))).toBe("userNotFound");
    const own = rpc.AuthUserGetResponse.decode(await run(commands.userGet("ada"), as("ada")));
    expect(own.roles).toEqual(["r"]);
    expect(await outcome(commands.roleGet("r"))).toBe("userEmpty");
    expect(await outcome(commands.roleGet("root"), as("ada"))).toBe(denied);
    expect(await outcome(commands.roleGet("none"), as("root"))).toBe("roleNotFound");
    const role = rpc.AuthRoleGetResponse.decode(await run(commands.roleGet("r"), as("ada")));
    expect(role.perm.map(({ permType, key }) => [permType, Buffer.from(key).toString()])).toEqual([
      [READ, "a"],
      [WRITE, "w"],
      [READWRITE, "x"],
    ]);
    await run(commands.roleAdd("root"), as("root"));
    await run(commands.permit("root", READ, "k"), as("root"));
    const all = rpc.AuthRoleGetResponse.decode(await run(commands.roleGet("root"), as("root")));
    expect(all.perm.map((one) => [one.permType, one.key.length, [...one.rangeEnd]])).toEqual([
      [READWRITE, 0, [0]],
    ]);
  });

  test("replies carry the header and list names in byte order", async () => {
    await enable();
    for (const name of ["b", "B", "\u{1f511}", "\uffee"]) {
      await run(commands.userAdd(name), as("root"));
      await run(commands.roleAdd(name), as("root"));
    }
    const users = rpc.AuthUserListResponse.decode(await run(commands.userList(), as("root")));
    expect(users.users).toEqual(["B", "ada", "b", "root", "\uffee", "\u{1f511}"]);
    expect(users.header).toEqual(world.replica.header());
    const roles = rpc.AuthRoleListResponse.decode(await run(commands.roleList(), as("root")));
    expect(roles.roles).toEqual(["B", "b", "r", "\uffee", "\u{1f511}"]);
    const status = rpc.AuthStatusResponse.decode(await run(commands.status()));
    expect(status).toMatchObject({ enabled: true, authRevision: world.replica.auth.revision });
    const added = rpc.AuthUserAddResponse.decode(await run(commands.userAdd("new"), as("root")));
    expect(added.header).toEqual(world.replica.header());
  });
});

describe("authenticate", () => {
  test("assigns a simple token that ends with the previous entry's index", async () => {
    const reported: string[] = [];
    world.replica.auth.onTokenAssigned = (user, token) => reported.push(`${user} ${token}`);
    expect(await outcome(commands.authenticate("root", "abc"))).toBe("authNotEnabled");
    await enable();
    await run(commands.userAdd("certified", { options: { noPassword: true } }), as("root"));
    expect(await outcome(commands.authenticate("eve", "abc"))).toBe("authFailed");
    expect(await outcome(commands.authenticate("certified", "abc"))).toBe("authFailed");
    const reply = rpc.AuthenticateResponse.decode(await run(commands.authenticate("ada", "abc")));
    const token = `abc.${world.replica.appliedIndex - 1}`;
    expect(reply).toEqual({ header: world.replica.header(), token });
    // Other token types, such as JWT, are not created through the log.
    const other = rpc.AuthenticateResponse.decode(await run(commands.authenticate("ada", "")));
    expect(other.token).toBe("");
    expect(reported).toEqual([`ada ${token}`]);
  });
});

describe("durability", () => {
  const state = () => {
    const { auth } = world.replica;
    return [auth.enabled, auth.revision, auth.users(), auth.roles()];
  };

  test("keeps the auth state after a crash, whether it is replayed or read from the database", async () => {
    await enable();
    expect(await outcome(putCommand("w", "1"), as("ada"))).toBe("ok");
    expect(await outcome(putCommand("a", "1"), as("ada"))).toBe(denied);
    let before = state();
    await world.reopen();
    expect(state()).toEqual(before);
    expect(world.all()).toHaveLength(1);
    expect(await outcome(putCommand("a", "1"), as("ada"))).toBe(denied);
    await run(commands.userDelete("ada"), as("root"));
    await run(commands.disable(), as("root"));
    before = state();
    // Let the store flush this time, so that nothing is replayed.
    await world.pass(3000);
    await world.reopen();
    expect(state()).toEqual(before);
  });
});

test("reads the principal from a header with any field order or length", async () => {
  await enable();
  const { headerBytes } = as("ada");
  // Swap the two header fields, an order that etcd never writes.
  const swapped = Buffer.concat([headerBytes.subarray(5), headerBytes.subarray(0, 5)]);
  const principal = { ...as("ada"), headerBytes: swapped } as AuthInfo;
  expect(await outcome(putCommand("w", "1"), principal)).toBe("ok");
  expect(await outcome(putCommand("a", "1"), principal)).toBe(denied);
  expect(await outcome(putCommand("w", "1"), new AuthInfo("x".repeat(300), 100))).toBe(denied);
});
