import { beforeEach, describe, expect, test } from "vitest";
import { runSteps } from "../../base/async/steps.ts";
import { EtcdErrors } from "../../wire/errors.ts";
import { type Permission, Permission_Type, Role, User } from "../../wire/generated/auth.ts";
import { WriteBatch } from "../storage/backend.ts";
import { MemoryBackend } from "../storage/memory-backend.ts";
import {
  addRole,
  addUser,
  badPasswordHash,
  changePassword,
  deleteRole,
  deleteUser,
  disableAuth,
  enableAuth,
  grantPermission,
  grantRole,
  nameTooLong,
  revokePermission,
  revokeRole,
} from "./auth-changes.ts";
import { AuthInfo } from "./auth-info.ts";
import type { AuthRows, AuthTable } from "./auth-rows.ts";
import { type AuthChange, AuthStore } from "./auth-store.ts";

const { READ, WRITE, READWRITE } = Permission_Type;
const bytes = (text: string) => Buffer.from(text, "latin1");
const text = (from: Uint8Array) => Buffer.from(from).toString("latin1");
const none = bytes("");
const hash = Buffer.from("$2a$10$hash").toString("base64");

/** An AuthStore on an in-memory backend. Rows are staged in a batch, which `reopen` commits. */
class Fixture implements AuthRows {
  readonly backend = new MemoryBackend();
  batch = new WriteBatch();
  store = this.#open();
  changes: AuthChange[] = [];

  stage(table: AuthTable, key: Uint8Array, value: Uint8Array | undefined): void {
    if (value) this.batch.put(table, key, value);
    else this.batch.delete(table, key);
  }

  async reopen(): Promise<AuthStore> {
    await this.backend.commit(this.batch);
    this.batch = new WriteBatch();
    this.store = this.#open();
    return this.store;
  }

  #open(): AuthStore {
    this.batch ??= new WriteBatch();
    const store = AuthStore.open({ rows: this, tables: this.backend });
    store.onChanged = (change) => this.changes.push(change);
    return store;
  }

  addUser(name: string, ...roles: string[]): void {
    const request = { name, password: "", hashedPassword: hash, options: undefined };
    expect(addUser(this.store, request)).toBeUndefined();
    for (const role of roles) {
      if (!this.store.role(role)) expect(addRole(this.store, { name: role })).toBeUndefined();
      expect(grantRole(this.store, { user: name, role })).toBeUndefined();
    }
  }

  grant(role: string, permType: Permission_Type, key: string, rangeEnd = ""): void {
    const perm = { permType, key: bytes(key), rangeEnd: bytes(rangeEnd) };
    expect(grantPermission(this.store, { name: role, perm })).toBeUndefined();
  }

  enable(): void {
    if (!this.store.user("root")) this.addUser("root", "root");
    expect(enableAuth(this.store)).toBeUndefined();
  }

  as(user: string): AuthInfo {
    return new AuthInfo(user, this.store.revision);
  }
}

let fixture: Fixture;
let store: AuthStore;

beforeEach(() => {
  fixture = new Fixture();
  store = fixture.store;
});

describe("auth changes", () => {
  test("a new store is disabled and persists revision 1", () => {
    expect(store.enabled).toBe(false);
    expect(store.revision).toBe(1);
    const row = fixture.batch.operations[0];
    expect(row).toMatchObject({ table: "auth", key: bytes("authRevision") });
    expect(row?.value).toEqual(Buffer.from([0, 0, 0, 0, 0, 0, 0, 1]));
  });

  test("enabling authentication requires a root user with the root role", () => {
    expect(enableAuth(store)).toBe(EtcdErrors.rootUserNotFound);
    fixture.addUser("root");
    expect(enableAuth(store)).toBe(EtcdErrors.rootRoleNotFound);
    // The root role can be granted without being added first.
    expect(grantRole(store, { user: "root", role: "root" })).toBeUndefined();
    const { revision } = store;
    expect(enableAuth(store)).toBeUndefined();
    expect(enableAuth(store)).toBeUndefined();
    expect(store.enabled).toBe(true);
    expect(store.revision).toBe(revision);
    disableAuth(store);
    disableAuth(store);
    expect(store.enabled).toBe(false);
    expect(store.revision).toBe(revision + 1);
    expect(fixture.changes.map(({ type }) => type)).toEqual([
      "other",
      "other",
      "enabled",
      "disabled",
    ]);
  });

  test("adds, changes and deletes users, with the same errors as etcd", () => {
    const add = (name: string, more: object = {}) =>
      addUser(store, { name, password: "", hashedPassword: hash, options: undefined, ...more });
    expect(add("")).toBe(EtcdErrors.userEmpty);
    expect(add("ada")).toBeUndefined();
    expect(add("ada")).toBe(EtcdErrors.userExists);
    expect(store.user("ada")).toMatchObject({ passwordHash: "$2a$10$hash", roles: [] });
    expect(add("\u{1f511}".repeat(495))).toBe(nameTooLong);
    expect(add("bob", { hashedPassword: "not base64" })).toBe(badPasswordHash);
    expect(add("bob", { password: "clear", hashedPassword: "" })).toBe(badPasswordHash);
    expect(add("bob", { hashedPassword: "no", options: { noPassword: true } })).toBeUndefined();
    expect(store.user("bob")).toMatchObject({ passwordHash: "", noPassword: true });
    const change = (name: string, hashedPassword: string) =>
      changePassword(store, { name, password: "", hashedPassword });
    expect(change("eve", hash)).toBe(EtcdErrors.userNotFound);
    expect(change("ada", "?")).toBe(badPasswordHash);
    expect(change("ada", Buffer.from("new").toString("base64"))).toBeUndefined();
    expect(store.user("ada")?.passwordHash).toBe("new");
    expect(change("bob", "?")).toBeUndefined();
    expect(store.user("bob")?.passwordHash).toBe("");
    expect(deleteUser(store, { name: "eve" })).toBe(EtcdErrors.userNotFound);
    expect(deleteUser(store, { name: "ada" })).toBeUndefined();
    expect(store.users().map(({ name }) => name)).toEqual(["bob"]);
    expect(store.revision).toBe(6);
    expect(fixture.changes.slice(2)).toEqual([
      { type: "passwordChanged", user: "ada" },
      { type: "passwordChanged", user: "bob" },
      { type: "userDeleted", user: "ada" },
    ]);
  });

  test("grants and revokes roles, with the same errors as etcd", () => {
    fixture.addUser("ada");
    expect(grantRole(store, { user: "eve", role: "no" })).toBe(EtcdErrors.userNotFound);
    expect(grantRole(store, { user: "ada", role: "no" })).toBe(EtcdErrors.roleNotFound);
    expect(addRole(store, { name: "" })).toBe(EtcdErrors.roleEmpty);
    for (const name of ["z", "\u{1f511}", "\uffee", "a"]) {
      expect(addRole(store, { name })).toBeUndefined();
      expect(grantRole(store, { user: "ada", role: name })).toBeUndefined();
    }
    expect(addRole(store, { name: "z" })).toBe(EtcdErrors.roleExists);
    // Roles are sorted by UTF-8 bytes, not by UTF-16 code units.
    expect(store.user("ada")?.roles).toEqual(["a", "z", "\uffee", "\u{1f511}"]);
    const { revision } = store;
    expect(grantRole(store, { user: "ada", role: "z" })).toBeUndefined();
    expect(store.revision).toBe(revision);
    expect(revokeRole(store, { name: "eve", role: "z" })).toBe(EtcdErrors.userNotFound);
    expect(revokeRole(store, { name: "ada", role: "no" })).toBe(EtcdErrors.roleNotGranted);
    expect(revokeRole(store, { name: "ada", role: "z" })).toBeUndefined();
    expect(runSteps(deleteRole(store, { role: "no" }))).toBe(EtcdErrors.roleNotFound);
    expect(runSteps(deleteRole(store, { role: "a" }))).toBeUndefined();
    expect(store.user("ada")?.roles).toEqual(["\uffee", "\u{1f511}"]);
    expect(store.revision).toBe(revision + 2);
  });

  test("the root user and role cannot be removed while authentication is enabled", () => {
    fixture.enable();
    expect(deleteUser(store, { name: "root" })).toBe(EtcdErrors.invalidAuthMgmt);
    expect(runSteps(deleteRole(store, { role: "root" }))).toBe(EtcdErrors.invalidAuthMgmt);
    expect(revokeRole(store, { name: "root", role: "root" })).toBe(EtcdErrors.invalidAuthMgmt);
    expect(revokeRole(store, { name: "root", role: "other" })).toBe(EtcdErrors.roleNotGranted);
    disableAuth(store);
    expect(revokeRole(store, { name: "root", role: "root" })).toBeUndefined();
    expect(runSteps(deleteRole(store, { role: "root" }))).toBeUndefined();
    expect(deleteUser(store, { name: "root" })).toBeUndefined();
  });

  test("grants, changes and revokes permissions, with the same errors as etcd", () => {
    const grant = (name: string, perm?: Partial<Permission>) =>
      grantPermission(store, {
        name,
        perm: perm && { permType: READ, key: none, rangeEnd: none, ...perm },
      });
    expect(grant("no")).toBe(EtcdErrors.permissionNotGiven);
    expect(grant("no", {})).toBe(EtcdErrors.invalidAuthMgmt);
    expect(grant("no", { key: bytes("b"), rangeEnd: bytes("b") })).toBe(EtcdErrors.invalidAuthMgmt);
    expect(grant("no", { key: bytes("b"), rangeEnd: bytes("a") })).toBe(EtcdErrors.invalidAuthMgmt);
    expect(grant("no", { key: bytes("b") })).toBe(EtcdErrors.roleNotFound);
    addRole(store, { name: "r" });
    fixture.grant("r", READ, "m");
    fixture.grant("r", READ, "b", "\0");
    fixture.grant("r", WRITE, "m");
    fixture.grant("r", READWRITE, "m", "n");
    const list = () =>
      store
        .role("r")
        ?.permissions.map(({ permType, key, rangeEnd }) => [permType, text(key), text(rangeEnd)]);
    expect(list()).toEqual([
      [READ, "b", "\0"],
      [WRITE, "m", ""],
      [READWRITE, "m", "n"],
    ]);
    const revoke = (role: string, key: string, rangeEnd = "") =>
      revokePermission(store, { role, key: bytes(key), rangeEnd: bytes(rangeEnd) });
    expect(revoke("no", "m")).toBe(EtcdErrors.roleNotFound);
    expect(revoke("r", "b")).toBe(EtcdErrors.permissionNotGranted);
    expect(revoke("r", "m")).toBeUndefined();
    expect(list()).toHaveLength(2);
  });
});

describe("permission checks", () => {
  const put = (info: AuthInfo | undefined, key: string) => store.checkPut(info, bytes(key));
  const range = (info: AuthInfo | undefined, key: string, end = "") =>
    store.checkRange(info, bytes(key), bytes(end));
  const deleteRange = (info: AuthInfo | undefined, key: string, end = "") =>
    store.checkDeleteRange(info, bytes(key), bytes(end));

  beforeEach(() => {
    fixture.addUser("ada", "r");
    fixture.grant("r", READ, "a", "c");
    fixture.grant("r", WRITE, "w");
    fixture.grant("r", READWRITE, "x", "\0");
  });

  test("allow everything while authentication is disabled", () => {
    expect(put(undefined, "a")).toBeUndefined();
    expect(range(fixture.as("eve"), "a", "\0")).toBeUndefined();
    expect(store.checkAdmin()).toBeUndefined();
  });

  test("allow only what the user's roles permit", () => {
    fixture.enable();
    const ada = fixture.as("ada");
    expect(put(ada, "a")).toBe(EtcdErrors.permissionDenied);
    expect(put(ada, "w")).toBeUndefined();
    expect(put(ada, "w\0")).toBe(EtcdErrors.permissionDenied);
    expect(put(ada, "\xff\xff")).toBeUndefined();
    expect(range(ada, "a")).toBeUndefined();
    expect(range(ada, "a", "c")).toBeUndefined();
    expect(range(ada, "a", "c\0")).toBe(EtcdErrors.permissionDenied);
    expect(range(ada, "w")).toBe(EtcdErrors.permissionDenied);
    expect(range(ada, "y", "\0")).toBeUndefined();
    expect(range(ada, "\0", "\0")).toBe(EtcdErrors.permissionDenied);
    expect(deleteRange(ada, "x", "z")).toBeUndefined();
    expect(deleteRange(ada, "w", "\0")).toBe(EtcdErrors.permissionDenied);
    expect(store.checkAdmin(ada)).toBe(EtcdErrors.permissionDenied);
    const root = fixture.as("root");
    expect(put(root, "a")).toBeUndefined();
    expect(range(root, "\0", "\0")).toBeUndefined();
    expect(store.checkAdmin(root)).toBeUndefined();
  });

  test("reject anonymous callers, unknown users and old revisions", () => {
    fixture.enable();
    const ada = fixture.as("ada");
    expect(put(undefined, "w")).toBe(EtcdErrors.userEmpty);
    expect(range(undefined, "a")).toBe(EtcdErrors.userEmpty);
    expect(store.checkAdmin()).toBe(EtcdErrors.userEmpty);
    expect(put(fixture.as("eve"), "w")).toBe(EtcdErrors.permissionDenied);
    expect(store.checkAdmin(fixture.as("eve"))).toBe(EtcdErrors.userNotFound);
    const root = fixture.as("root");
    expect(put(ada, "w")).toBeUndefined();
    addRole(store, { name: "another" });
    expect(put(ada, "w")).toBe(EtcdErrors.authOldRevision);
    expect(put(root, "w")).toBe(EtcdErrors.authOldRevision);
    expect(store.checkAdmin(root)).toBeUndefined();
  });

  test("reflect a change immediately for an identity with a current revision", () => {
    fixture.enable();
    const later = new AuthInfo("ada", store.revision + 10);
    expect(put(later, "w")).toBeUndefined();
    revokePermission(store, { role: "r", key: bytes("w"), rangeEnd: none });
    expect(put(later, "w")).toBe(EtcdErrors.permissionDenied);
    fixture.grant("r", WRITE, "w");
    expect(put(later, "w")).toBeUndefined();
    deleteUser(store, { name: "ada" });
    expect(put(later, "w")).toBe(EtcdErrors.permissionDenied);
  });
});

describe("stored rows", () => {
  test("match etcd's format and restore the whole state after a restart", async () => {
    fixture.addUser("ada", "r");
    addUser(store, {
      name: "bob",
      password: "",
      hashedPassword: "",
      options: { noPassword: true },
    });
    fixture.grant("r", WRITE, "w", "x");
    fixture.enable();
    const before = [store.users(), store.roles(), store.revision];
    const again = await fixture.reopen();
    expect([again.users(), again.roles(), again.revision]).toEqual(before);
    expect(again.enabled).toBe(true);
    expect(again.checkPut(fixture.as("ada"), bytes("w1"))).toBeUndefined();
    const { backend } = fixture;
    const user = User.decode(backend.get("authUsers", bytes("ada")) as Buffer);
    expect(Buffer.from(user.password).toString()).toBe("$2a$10$hash");
    // The options field is encoded even though it is empty.
    expect(backend.get("authUsers", bytes("ada"))?.subarray(-2)).toEqual(Buffer.from([0x22, 0]));
    expect(Role.decode(backend.get("authRoles", bytes("r")) as Buffer).keyPermission).toHaveLength(
      1,
    );
    expect(backend.get("auth", bytes("authEnabled"))).toEqual(Buffer.from([1]));
    deleteUser(again, { name: "bob" });
    disableAuth(again);
    const last = await fixture.reopen();
    expect(last.users().map(({ name }) => name)).toEqual(["ada", "root"]);
    expect(last.enabled).toBe(false);
    expect(backend.get("auth", bytes("authEnabled"))).toEqual(Buffer.from([0]));
  });

  test("of an adopted database replace the current state", () => {
    fixture.enable();
    const info = fixture.as("root");
    expect(store.checkPut(info, bytes("k"))).toBeUndefined();
    store.adopt(new MemoryBackend());
    expect(store.enabled).toBe(false);
    expect(store.users()).toEqual([]);
    expect(fixture.changes.at(-1)).toEqual({ type: "adopted" });
  });
});

test("AuthInfo encodes the same header bytes as etcd", () => {
  const info = new AuthInfo("root", 300);
  expect(Buffer.from(info.headerBytes).toString("hex")).toBe("1204726f6f7418ac02");
  expect(new AuthInfo("", 0).headerBytes).toHaveLength(0);
});

test("a role with many users is deleted in steps and disappears for all users at once", () => {
  const store = new AuthStore({ stage: () => {} });
  addRole(store, { name: "many" });
  for (let i = 0; i < 200; i++) {
    store.putUser({
      name: `u${i}`,
      roles: ["many"],
      passwordHash: "",
      noPassword: true,
      hasOptions: true,
    });
  }
  const holders = () => store.users().filter(({ roles }) => roles.length > 0).length;
  expect(Array.from(deleteRole(store, { role: "many" }), holders)).toEqual([200, 200, 200]);
  expect(holders()).toBe(0);
});

test("a deleted role stays deleted after a restart, and a new role of its name has no users", async () => {
  fixture.addUser("ada", "r");
  runSteps(deleteRole(store, { role: "r" }));
  expect(store.role("r")).toBeUndefined();
  const again = await fixture.reopen();
  expect([again.roles(), again.user("ada")?.roles]).toEqual([[], []]);
});

test("adopting a database drops the roles and cached permissions that it lacks", async () => {
  const other = new Fixture();
  other.addUser("ada");
  other.enable();
  await other.reopen();
  fixture.addUser("ada", "r");
  fixture.grant("r", READWRITE, "k");
  fixture.enable();
  const ada = fixture.as("ada");
  expect(store.checkPut(ada, bytes("k"))).toBeUndefined();
  store.adopt(other.backend);
  expect(store.checkPut(ada, bytes("k"))).toBe(EtcdErrors.permissionDenied);
  expect(store.role("r")).toBeUndefined();
});

test("a permission is changed or revoked only through its own key and range end", () => {
  fixture.addUser("ada", "r");
  fixture.grant("r", READ, "b");
  fixture.grant("r", WRITE, "a");
  fixture.enable();
  const put = (key: string) => store.checkPut(fixture.as("ada"), bytes(key));
  expect([put("a"), put("b")]).toEqual([undefined, EtcdErrors.permissionDenied]);
  revokePermission(store, { role: "r", key: bytes("a"), rangeEnd: none });
  expect(put("a")).toBe(EtcdErrors.permissionDenied);
  expect(store.checkRangeText(fixture.as("ada"), "b")).toBeUndefined();
});
