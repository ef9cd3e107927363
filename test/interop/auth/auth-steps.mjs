// Generates seeded random calls that exercise authentication. The calls add and remove users, roles
// and permissions, and access keys, transactions and leases with and without permission. The
// generator does not model the server. It tracks only passwords, so that enough calls succeed.

const users = ["root", "ada", "bob", "\u{1f511}", ""];
const roles = ["root", "r1", "r2", "\uffee", ""];
const keys = ["a", "b", "b\0", "c", "k", "k/1", "k/2", "l", "z"];
const ends = ["", "", "b", "c", "k0", "l", "\0", "z", "a"];
const leases = [901n, 902n, 903n];
const readWrite = 2;
const bytes = (text) => Buffer.from(text);

export class AuthSteps {
  #random;
  /** The password that was last set for each user. */
  #passwords = new Map();

  constructor(random) {
    this.#random = random;
  }

  /**
   * Returns the setup calls. They create users and roles with a mix of permissions, and enable
   * authentication.
   */
  setupSteps() {
    const permit = (name, permType, key, rangeEnd = "") => [
      "roleGrantPermission",
      { name, perm: { permType, key: bytes(key), rangeEnd: bytes(rangeEnd) } },
    ];
    this.#passwords.set("root", "p").set("ada", "p").set("bob", "p");
    return [
      ...["root", "ada", "bob"].map((name) => ["userAdd", { name, password: "p" }]),
      ...["root", "r1", "r2"].map((name) => ["roleAdd", { name }]),
      permit("r1", readWrite, "k", "l"),
      permit("r1", 0, "a"),
      permit("r2", 1, "b", "c"),
      permit("r2", readWrite, "z", "\0"),
      ["userGrantRole", { user: "root", role: "root" }],
      ["userGrantRole", { user: "ada", role: "r1" }],
      ["userGrantRole", { user: "bob", role: "r2" }],
      ["authEnable", {}],
    ];
  }

  passwordOf(name) {
    return this.#passwords.get(name) ?? "p";
  }

  /** Returns the next call as [method name, request]. */
  next() {
    const random = this.#random;
    const roll = random.next();
    if (roll < 0.04) return [random.pick(["authEnable", "authEnable", "authDisable"]), {}];
    if (roll < 0.16) return this.#authenticate();
    if (roll < 0.3) return this.#user();
    if (roll < 0.44) return this.#role();
    if (roll < 0.54) return this.#query();
    if (roll < 0.64) return this.#lease();
    if (roll < 0.7) return this.#operation();
    return this.#keys();
  }

  #authenticate() {
    const name = this.#random.pick(["root", "root", ...users]);
    const password = this.#random.chance(0.8)
      ? this.passwordOf(name)
      : this.#random.pick(["", "x"]);
    return ["authenticate", { name, password }];
  }

  #user() {
    const random = this.#random;
    const name = random.pick(users);
    const password = random.pick(["p", "q", "r"]);
    const role = random.pick(roles);
    switch (random.between(0, 6)) {
      case 0:
        this.#passwords.set(name, password);
        return ["userAdd", { name, password }];
      case 1:
        return ["userAdd", { name, password: "", options: { noPassword: true } }];
      case 2:
        return ["userDelete", { name }];
      case 3:
        this.#passwords.set(name, password);
        return ["userChangePassword", { name, password }];
      case 4:
        return ["userRevokeRole", { name, role }];
      default:
        return ["userGrantRole", { user: name, role }];
    }
  }

  #role() {
    const random = this.#random;
    const name = random.pick(roles);
    const range = this.#range();
    switch (random.between(0, 5)) {
      case 0:
        return ["roleAdd", { name }];
      case 1:
        return ["roleDelete", { role: name }];
      case 2:
        return ["roleRevokePermission", { role: name, ...range }];
      default: {
        const perm = random.chance(0.95)
          ? { permType: random.between(0, 2), ...range, key: bytes(random.pick([...keys, ""])) }
          : undefined;
        return ["roleGrantPermission", { name, perm }];
      }
    }
  }

  #query() {
    const random = this.#random;
    return random.pick([
      ["authStatus", {}],
      ["userList", {}],
      ["roleList", {}],
      ["userGet", { name: random.pick(users) }],
      ["userGet", { name: random.pick(users) }],
      ["roleGet", { role: random.pick(roles) }],
      ["roleGet", { role: random.pick(roles) }],
      ["memberList", { linearizable: random.chance(0.5) }],
      ["alarm", { action: 0, memberID: 0n, alarm: 0 }],
      ["leaseLeases", {}],
    ]);
  }

  #lease() {
    const random = this.#random;
    const ID = random.pick(leases);
    return random.pick([
      ["leaseGrant", { ID, TTL: 36_000 }],
      ["leaseGrant", { ID, TTL: 36_000 }],
      ["leaseRevoke", { ID }],
      ["leaseTimeToLive", { ID, keys: true }],
      ["leaseTimeToLive", { ID, keys: false }],
    ]);
  }

  /**
   * Returns a maintenance, membership or streaming call. Calls that would change the cluster have
   * invalid arguments, so they fail even when authorized.
   */
  #operation() {
    const random = this.#random;
    const unknownId = 12_345n;
    return random.pick([
      ["status", {}],
      ["hash", {}],
      ["hashKV", { revision: 0 }],
      ["defragment", {}],
      ["compact", { revision: 1_000_000, physical: false }],
      ["moveLeader", { targetID: unknownId }],
      ["downgrade", { action: 0, version: "3.6.0" }],
      ["downgrade", { action: 2, version: "" }],
      ["alarm", { action: 2, memberID: unknownId, alarm: 1 }],
      ["memberAdd", { peerURLs: ["no address"], isLearner: false }],
      ["memberRemove", { ID: unknownId }],
      ["memberUpdate", { ID: unknownId, peerURLs: ["http://127.0.0.1:1"] }],
      ["memberPromote", { ID: unknownId }],
      ["watch", { key: bytes(random.pick(keys)), rangeEnd: bytes(random.pick(ends)) }],
      ["watch", { key: bytes(random.pick(keys)), rangeEnd: bytes(random.pick(ends)) }],
      ["leaseKeepAlive", { ID: random.pick(leases) }],
    ]);
  }

  #keys() {
    const random = this.#random;
    switch (random.between(0, 5)) {
      case 0:
        return ["range", { ...this.#range(), serializable: random.chance(0.5) }];
      case 1:
        return ["deleteRange", { ...this.#range(), prevKv: random.chance(0.3) }];
      case 2:
        return ["txn", this.#txn(0)];
      default:
        return ["put", this.#put()];
    }
  }

  #put() {
    const random = this.#random;
    return {
      key: bytes(random.pick(keys)),
      value: bytes(random.pick(["1", "2"])),
      lease: random.chance(0.4) ? random.pick(leases) : 0n,
      prevKv: random.chance(0.3),
      ignoreLease: false,
    };
  }

  #range() {
    return { key: bytes(this.#random.pick(keys)), rangeEnd: bytes(this.#random.pick(ends)) };
  }

  #txn(depth) {
    const random = this.#random;
    const list = (limit, make) => Array.from({ length: random.between(0, limit) }, make);
    const compare = () => ({
      ...this.#range(),
      target: 0,
      result: random.between(0, 2),
      targetUnion: { $case: "version", value: BigInt(random.between(0, 1)) },
    });
    const operation = () => ({ request: this.#txnOperation(depth) });
    return {
      compare: list(1, compare),
      success: list(2, operation),
      failure: list(2, operation),
    };
  }

  #txnOperation(depth) {
    const random = this.#random;
    const kind = random.between(0, depth < 2 ? 3 : 2);
    if (kind === 0) return { $case: "requestPut", value: this.#put() };
    if (kind === 1) return { $case: "requestRange", value: this.#range() };
    if (kind === 3) return { $case: "requestTxn", value: this.#txn(depth + 1) };
    return {
      $case: "requestDeleteRange",
      value: { ...this.#range(), prevKv: random.chance(0.5) },
    };
  }
}

/** Methods whose responses are specific to one server and are not compared. */
const serverSpecificMethods = new Set([
  "memberList",
  "authenticate",
  "status",
  "hash",
  "hashKV",
  "defragment",
]);

/**
 * Makes a call and returns its outcome as text, which is identical for servers that behave alike.
 */
export async function outcomeOf(client, [name, request], token) {
  try {
    const isStream = name === "watch" || name === "leaseKeepAlive";
    const reply = isStream
      ? await firstReply(client, name, request, token)
      : await client.call(name, request, { token, timeoutMs: 20_000 });
    const { header, ...rest } = reply;
    if (serverSpecificMethods.has(name)) return "ok: server-specific response";
    return `ok: ${textOf({ revision: header?.revision, ...rest })}`;
  } catch (error) {
    return `${error.code}: ${error.details}`;
  }
}

/** Opens a stream, sends one request and returns the first response. */
async function firstReply(client, name, request, token) {
  const stream = client.open(name, { token });
  try {
    const isWatch = name === "watch";
    stream.send(isWatch ? { requestUnion: { $case: "createRequest", value: request } } : request);
    return await stream.next(20_000);
  } finally {
    stream.cancel();
  }
}

/**
 * Serializes a response without server-specific fields, which also occur in the nested headers of a
 * transaction.
 */
function textOf(value) {
  return JSON.stringify(value, (key, one) => {
    if (typeof one === "bigint") return `${one}n`;
    if (one instanceof Uint8Array) return Buffer.from(one).toString("latin1");
    if (one?.type === "Buffer") return Buffer.from(one.data).toString("latin1");
    if (key === "clusterId" || key === "memberId" || key === "raftTerm") return undefined;
    if (key === "TTL") return "some";
    // The keys of a lease are unordered.
    if (key === "keys") return one.map((each) => Buffer.from(each).toString("latin1")).sort();
    return one;
  });
}
