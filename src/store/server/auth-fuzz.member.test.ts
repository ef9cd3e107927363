// Fuzzes the Auth RPCs and tokens. Every request must get a response, no unauthorized request may
// succeed, and the member must keep serving.

import fc from "fast-check";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { Metadata } from "../../rpc/grpc/metadata.ts";
import * as rpc from "../../wire/generated/rpc.ts";
import { AuthFixture, addUser, bytes, type Caller } from "./testing/auth-fixture.ts";

ignoreStalls();

let fixture: AuthFixture;
let root: Caller;
let alice: Caller;
let users: string[];

beforeAll(async () => {
  fixture = await AuthFixture.start();
  root = await fixture.enable();
  await addUser(root, "alice", "a");
  alice = await fixture.user("alice", "a");
  users = (await root.auth.userList({}, root.options)).users;
});

afterAll(() => fixture.close());

const paths = Object.values(rpc.AuthDefinition.methods).map(
  ({ name }) => `/etcdserverpb.Auth/${name}`,
);
/** Generates a well-formed length-delimited protobuf field with a random number and contents. */
const field = fc
  .tuple(fc.integer({ min: 0, max: 7 }), fc.uint8Array({ maxLength: 40 }))
  .map(([number, content]) =>
    Buffer.concat([Buffer.from([number * 8 + 2, content.length]), content]),
  );
const message = fc.oneof(
  fc.uint8Array({ maxLength: 60 }),
  fc.array(field, { maxLength: 5 }).map((fields) => Buffer.concat(fields)),
);

async function isUnchanged(): Promise<void> {
  expect((await root.auth.userList({}, root.options)).users).toEqual(users);
  expect((await root.auth.authStatus({}, root.options)).enabled).toBe(true);
}

test("random Auth requests from anonymous and unprivileged callers change nothing", async () => {
  const callers = [fixture.caller(), alice];
  await fc.assert(
    fc.asyncProperty(fc.constantFrom(...paths), message, fc.nat(1), async (path, body, who) => {
      const caller = callers[who] as Caller;
      const answer = await caller.channel
        .rawUnary(path, Buffer.from(body), { metadata: caller.options.metadata, timeoutMs: 5000 })
        .then(
          () => "ok",
          (error: Error) => error.message,
        );
      expect(answer).not.toMatch(/internal error|deadline/);
    }),
    { numRuns: 400, seed: 7 },
  );
  await isUnchanged();
});

test("the member survives random Auth requests from root", async () => {
  const harmless = paths.filter((path) => !/Disable|Delete|Revoke|ChangePassword/.test(path));
  await fc.assert(
    fc.asyncProperty(fc.constantFrom(...harmless), message, async (path, body) => {
      const options = { metadata: root.options.metadata, timeoutMs: 5000 };
      const answer = await root.channel.rawUnary(path, Buffer.from(body), options).then(
        () => "ok",
        (error: Error) => error.message,
      );
      expect(answer).not.toMatch(/internal error|deadline/);
    }),
    { numRuns: 300, seed: 8 },
  );
  expect((await root.auth.authStatus({}, root.options)).enabled).toBe(true);
  expect(await root.put("a")).toBe("ok");
});

test("no random string is accepted as a token", async () => {
  const printable = fc.string({ maxLength: 40 }).map((text) => text.replace(/[^\x20-\x7e]/g, "x"));
  const name = fc.constantFrom("token", "authorization", "Token", "AUTHORIZATION");
  const near = fc
    .tuple(printable, fc.nat(50))
    .map(([seed, index]) => `${seed}.${index}`.replace(/(\d+)$/, "1"));
  await fc.assert(
    fc.asyncProperty(name, fc.oneof(printable, near), async (header, token) => {
      const metadata = new Metadata();
      metadata.set(header, token);
      const outcome = await root.kv.range({ key: bytes("a") }, { metadata }).then(
        () => "ok",
        (error: Error) => error.message,
      );
      expect(outcome).toBe("etcdserver: invalid auth token");
    }),
    { numRuns: 300, seed: 9 },
  );
});

test("a flood of wrong passwords does not starve reads", async () => {
  const bad = fixture.caller();
  let flooding = true;
  const flood = Array.from({ length: 50 }, async () => {
    while (flooding) await bad.outcome(() => bad.logIn("alice", "wrong"));
  });
  await new Promise((resolve) => setTimeout(resolve, 100));
  const before = process.cpuUsage();
  for (let i = 0; i < 20; i++) expect(await root.get("a")).toBe("ok");
  const readMs = process.cpuUsage(before).user / 1_000 / 20;
  flooding = false;
  await Promise.all(flood);
  // A password check takes about a millisecond at this cost, and at most fifty are queued.
  expect(readMs).toBeLessThan(500);
});
