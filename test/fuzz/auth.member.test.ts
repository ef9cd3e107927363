// Fuzzes authorization on a running member. A request without a valid token must never succeed,
// whatever bytes it contains. A user with random permissions must get exactly the access that a
// simple model predicts.
import fc from "fast-check";
import { afterAll, beforeAll, expect, test } from "vitest";
import { AuthFixture, addUser, type Caller } from "../../src/store/server/testing/auth-fixture.ts";
import { AuthDefinition, KVDefinition, TxnRequest } from "../../src/wire/generated/rpc.ts";
import { callWithBytes, framed } from "../security/raw-client.ts";
import { fuzzing, fuzzTimeoutMs } from "./runs.ts";

let fixture: AuthFixture;
let root: Caller;
let alice: Caller;
let aliceToken: string;
beforeAll(async () => {
  fixture = await AuthFixture.start();
  root = await fixture.enable();
  await addUser(root, "alice", "a");
  aliceToken = await fixture.caller().logIn("alice", "a");
  alice = fixture.caller({ token: aliceToken });
});
afterAll(() => fixture.close());

const services = [AuthDefinition, KVDefinition];
/** As in etcd, this method needs no token. Clients use it to learn whether they must log in. */
const publicMethod = "/etcdserverpb.Auth/AuthStatus";
const paths = services
  .flatMap(({ fullName, methods }) =>
    Object.values(methods).map(({ name }) => `/${fullName}/${name}`),
  )
  .filter((path) => path !== publicMethod);

test("no request succeeds without a valid token", {
  timeout: fuzzTimeoutMs,
}, async () => {
  const words = fc.constantFrom("root", "alice", "", "a", "root\0", "x".repeat(300));
  const message = fc.oneof(
    fc.uint8Array({ maxLength: 60 }),
    // Well-formed protobuf string fields that hold plausible names and passwords.
    fc
      .array(fc.tuple(fc.integer({ min: 1, max: 6 }), words), { maxLength: 4 })
      .map((fields) =>
        Buffer.concat(
          fields.map(([field, text]) =>
            Buffer.concat([Buffer.of(field * 8 + 2), lengthOf(text.length), Buffer.from(text)]),
          ),
        ),
      ),
  );
  const headers = fc.oneof(
    fc.constant({}),
    fc.constantFrom("token", "authorization").chain((name) =>
      fc
        .oneof(
          fc.constantFrom("", "root", "alice.1", "Bearer x", "a.b.c", "eyJhbGciOiJub25lIn0.e30."),
          fc.base64String({ maxLength: 60 }),
          fc.nat(30).map((at) => truncate(aliceToken, at)),
        )
        .map((token) => ({ [name]: token })),
    ),
  );
  const statuses = new Set<string>();
  await fc.assert(
    fc.asyncProperty(fc.constantFrom(...paths), message, headers, async (path, bytes, metadata) => {
      const answer = await callWithBytes(fixture.url, path, framed(bytes), metadata);
      statuses.add(answer.status);
      const isFine =
        (path.endsWith("/Txn") && isEmptyTxn(bytes)) ||
        // Passwords are hashed before permissions are checked at apply time. etcd returns the same
        // error.
        answer.message.startsWith("bcrypt: ");
      const bad = isFine ? /^$/ : /^(0|2|)$/;
      expect(answer.status, `${path}: ${answer.message}`).not.toMatch(bad);
      expect(answer.message).not.toBe("internal error");
    }),
    fuzzing(400),
  );
  // The statuses are INVALID_ARGUMENT and UNAUTHENTICATED.
  expect([...statuses]).toEqual(expect.arrayContaining(["3", "16"]));
  expect(fixture.lines.filter((line) => /"level":"(error|fatal|panic)"/.test(line))).toEqual([]);
  expect(await root.put("still here")).toBe("ok");
});

/** Reports whether the bytes encode an empty transaction, which etcd allows without a token. */
function isEmptyTxn(bytes: Uint8Array): boolean {
  try {
    const { compare, success, failure } = TxnRequest.decode(bytes);
    return compare.length + success.length + failure.length === 0;
  } catch {
    return false;
  }
}

const letters = ["a", "aa", "ab", "b", "ba", "c", "\0"] as const;
/** Range ends. "" selects a single key, and "\0" selects all keys from the start key onwards. */
const ends = ["", "\0", "aa\0", "ab", "b", "bb", "c", "d"] as const;
const range = fc.tuple(fc.constantFrom(...letters), fc.constantFrom(...ends));
/** A permission type (0 is READ, 1 is WRITE, 2 is READWRITE) and a range. */
const permission = fc.tuple(fc.constantFrom(0, 1, 2), range);
const action = fc.tuple(fc.constantFrom("put", "get", "delete", "deletePrev"), range);

type Range = readonly [key: string, end: string];
const afterAllKeys = "\uffff";

/** Returns the exclusive end of a range, with etcd's special range ends resolved. */
function endOf([key, end]: Range): string {
  if (end === "") return `${key}\0`;
  return end === "\0" ? afterAllKeys : end;
}

const boundaries = [
  ...new Set(letters.flatMap((key) => [key, ...ends.map((end) => endOf([key, end]))])),
].sort();

/**
 * Reports whether the granted ranges cover every interval between adjacent boundaries in `wanted`.
 */
function covers(granted: readonly Range[], wanted: Range): boolean {
  const end = endOf(wanted);
  if (end <= wanted[0]) return true;
  return boundaries
    .filter((at) => at >= wanted[0] && at < end)
    .every((at) => granted.some((one) => one[0] <= at && at < endOf(one)));
}

test("a user has exactly the union of the permissions of its roles", {
  timeout: fuzzTimeoutMs,
}, async () => {
  let count = 0;
  const seen = new Set<string>();
  await fc.assert(
    fc.asyncProperty(
      fc.array(permission, { maxLength: 5 }),
      fc.array(action, { minLength: 4, maxLength: 12 }),
      async (permissions, actions) => {
        const { auth, options } = root;
        const roles = [`even-${count}`, `odd-${count}`];
        count++;
        for (const name of roles) {
          await auth.roleAdd({ name }, options);
          await auth.userGrantRole({ user: "alice", role: name }, options);
        }
        const access = { read: [] as Range[], write: [] as Range[] };
        const kept = new Map<string, readonly [type: number, granted: Range]>();
        for (const [i, [type, granted]] of permissions.entries()) {
          // etcd rejects a permission whose range end is not greater than its key.
          if (granted[1] !== "" && granted[1] !== "\0" && endOf(granted) <= granted[0]) continue;
          const perm = {
            permType: type,
            key: Buffer.from(granted[0], "latin1"),
            rangeEnd: Buffer.from(granted[1], "latin1"),
          };
          const name = roles[i % 2] as string;
          await auth.roleGrantPermission({ name, perm }, options);
          // Granting the same range again in a role replaces the earlier permission.
          kept.set(`${name} ${granted.join(" ")}`, [type, granted]);
        }
        for (const [type, granted] of kept.values()) {
          if (type !== 1) access.read.push(granted);
          if (type !== 0) access.write.push(granted);
        }
        try {
          for (const [kind, wanted] of actions) {
            if (wanted[1] !== "" && wanted[1] !== "\0" && endOf(wanted) <= wanted[0]) continue;
            const allowed = isAllowed(access, kind, wanted);
            seen.add(`${kind} ${allowed}`);
            expect(await perform(kind, wanted), `${kind} ${JSON.stringify(wanted)}`).toBe(
              allowed ? "ok" : "permission denied",
            );
          }
        } finally {
          for (const name of roles) await auth.roleDelete({ role: name }, options);
        }
      },
    ),
    fuzzing(60),
  );
  // Each of the four actions must have been both allowed and denied at least once.
  expect(seen.size).toBe(8);
});

function isAllowed(
  { read, write }: { read: Range[]; write: Range[] },
  kind: string,
  wanted: Range,
) {
  if (kind === "put") return covers(write, [wanted[0], ""]);
  if (kind === "get") return covers(read, wanted);
  if (kind === "delete") return covers(write, wanted);
  return covers(write, wanted) && covers(read, wanted);
}

function perform(kind: string, [key, end]: Range): Promise<string> {
  if (kind === "put") return alice.put(key);
  if (kind === "get") return alice.get(key, end);
  return alice.delete(key, end, { prevKv: kind === "deletePrev" });
}

function lengthOf(length: number): Buffer {
  return length < 128
    ? Buffer.of(length)
    : Buffer.of((length % 128) | 128, Math.floor(length / 128));
}

function truncate(token: string, at: number): string {
  return token.slice(0, Math.min(at, token.length - 1));
}
