// Tests tokens on a running member: expiry, revocation, JWTs and authentication by certificate.

import { generateKeyPairSync } from "node:crypto";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import http from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { Permission_Type } from "../../wire/generated/auth.ts";
import { LockDefinition } from "../../wire/generated/lock.ts";
import { TestAuthority } from "../config/testing/test-authority.ts";
import { AuthFixture, addRole, addUser, bytes, type Flags } from "./testing/auth-fixture.ts";

ignoreStalls();

let folder: string;
let fixture: AuthFixture;
const invalid = "invalid auth token";

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), "portal-tokens-"));
});

afterEach(() => fixture.close());

afterAll(() => rm(folder, { recursive: true }));

/** Starts a member on which alice, with password "a", may read and write the key a. */
async function start(flags: Flags = {}) {
  fixture = await AuthFixture.start(flags);
  const root = await fixture.enable();
  await addRole(root, "r", [[Permission_Type.READWRITE, "a", ""]]);
  await addUser(root, "alice", "a", ["r"]);
  return root;
}

test("keeps a used token alive and expires an idle one, without ending its open streams", async () => {
  await start({ "auth-token-ttl": "2" });
  const root = await fixture.user("root", "r");
  const [used, unused] = [await fixture.user("alice", "a"), await fixture.user("alice", "a")];
  const { ID } = await unused.lease.leaseGrant({ TTL: 60, ID: 0n }, unused.options);
  const alive = unused.lease.leaseKeepAlive(unused.options);
  const renewals = alive[Symbol.asyncIterator]();
  await alive.write({ ID });
  expect((await renewals.next()).done).toBe(false);
  const watch = unused.watch.watch(unused.options);
  const answers = watch[Symbol.asyncIterator]();
  const create = { $case: "createRequest", value: { key: bytes("a") } } as const;
  await watch.write({ requestUnion: create });
  expect((await answers.next()).value?.created).toBe(true);
  for (let i = 0; i < 40; i++) {
    await delay(systemClock, 120);
    expect(await used.put("a")).toBe("ok");
    expect(await root.put("x")).toBe("ok");
  }
  expect(await unused.put("a")).toBe(invalid);
  expect(await unused.watchOnce("a")).toContain(invalid);
  // The expired token's streams still deliver events, create watches and renew leases.
  expect((await answers.next()).value?.events).toHaveLength(1);
  await watch.write({ requestUnion: create });
  for (;;) {
    const { value } = await answers.next();
    if (value?.events.length) continue;
    expect(value).toMatchObject({ created: true, canceled: false });
    break;
  }
  await alive.write({ ID });
  expect((await renewals.next()).value?.TTL).toBe(60);
  // A password change does revoke access for those streams.
  await root.auth.userChangePassword({ name: "alice", password: "b" }, root.options);
  await alive.write({ ID });
  await expect(renewals.next()).rejects.toThrow(invalid);
  watch.cancel();
});

test("waits for a token's index to be applied instead of rejecting the token", async () => {
  const root = await start();
  const caller = fixture.caller({ token: `abcdefghijklmnop.${10_000_000}` });
  let outcome = "";
  void caller.get("a").then((text) => {
    outcome = text;
  });
  await new Promise((resolve) => setTimeout(resolve, 300));
  expect(outcome).toBe("");
  expect(await root.put("a")).toBe("ok");
});

test("revokes all tokens when authentication is disabled and enabled again", async () => {
  const root = await start();
  await root.auth.authDisable({}, root.options);
  expect(await fixture.caller().put("a")).toBe("ok");
  expect(await fixture.caller({ token: "whatever" }).put("a")).toBe("ok");
  await fixture.caller().auth.authEnable({});
  expect(await root.put("a")).toBe(invalid);
});

test("accepts a JWT until users or roles change, and rejects forged ones", async () => {
  const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "prime256v1" });
  const [priv, pub] = [join(folder, "jwt.pem"), join(folder, "jwt.pub")];
  await writeFile(priv, privateKey.export({ type: "pkcs8", format: "pem" }));
  await writeFile(pub, publicKey.export({ type: "spki", format: "pem" }));
  const authToken = `jwt,sign-method=ES256,priv-key=${priv},pub-key=${pub},ttl=5m`;
  const root = await start({ "auth-token": authToken });
  // Root's token predates the creation of alice, so it gets etcd's error for an old auth revision.
  expect(await root.put("a")).toBe("revision of auth store is old");
  expect(await root.outcome((o) => root.auth.userList({}, o))).toBe("ok");
  const token = await fixture.caller().logIn("alice", "a");
  const claims = JSON.parse(Buffer.from(token.split(".")[1] as string, "base64url").toString());
  expect(claims).toMatchObject({ username: "alice", revision: expect.any(Number) });
  const alice = fixture.caller({ token });
  expect(await alice.put("a")).toBe("ok");
  expect(await alice.get("a")).toBe("ok");
  expect(await alice.put("b")).toBe("permission denied");
  expect(await alice.watchOnce("a")).toBe("ok");
  const [header, , signature] = token.split(".");
  const forged = Buffer.from(JSON.stringify({ ...claims, username: "root" })).toString("base64url");
  expect(await fixture.caller({ token: `${header}.${forged}.${signature}` }).put("b")).toBe(
    invalid,
  );
  expect(
    await fixture.caller({ token: `${header}.${forged}.${signature}` }).watchOnce("b"),
  ).toContain(invalid);
  const none = Buffer.from('{"alg":"none"}').toString("base64url");
  expect(await fixture.caller({ token: `${none}.${forged}.` }).put("b")).toBe(invalid);
});

test("a member with only a public key cannot issue tokens", async () => {
  const { publicKey } = generateKeyPairSync("ed25519");
  const pub = join(folder, "ed.pub");
  await writeFile(pub, publicKey.export({ type: "spki", format: "pem" }));
  fixture = await AuthFixture.start({ "auth-token": `jwt,sign-method=EdDSA,pub-key=${pub}` });
  await expect(fixture.enable()).rejects.toThrow(
    "auth: token signing attempted with verify-only key",
  );
});

test("authenticates a client by its certificate's common name, except through the gateway", async () => {
  const authority = await TestAuthority.create("authority");
  const [server, alice] = [await authority.issue("localhost"), await authority.issue("alice")];
  const files = { "ca.pem": authority.cert, "cert.pem": server.cert, "key.pem": server.key };
  for (const [name, text] of Object.entries(files)) await writeFile(join(folder, name), text);
  fixture = await AuthFixture.start({
    "listen-client-urls": "https://127.0.0.1:0,http://127.0.0.1:0",
    "trusted-ca-file": join(folder, "ca.pem"),
    "cert-file": join(folder, "cert.pem"),
    "key-file": join(folder, "key.pem"),
    "client-cert-auth": "true",
  });
  const plainUrl = fixture.server.clientUrls.find((url) => url.startsWith("http:")) ?? "";
  const tls = { ca: authority.cert, ...alice };
  const byCertificate = (metadata: Record<string, string>) => fixture.caller(metadata, { tls });
  const anyone = byCertificate({});
  await addUser(anyone, "root", "r", ["root"]);
  await addRole(anyone, "r", [[Permission_Type.READWRITE, "a", ""]]);
  await anyone.auth.userAdd({ name: "alice", password: "", options: { noPassword: true } });
  await anyone.auth.userGrantRole({ user: "alice", role: "r" });
  await anyone.auth.authEnable({});
  expect(await anyone.put("a")).toBe("ok");
  expect(await anyone.get("a")).toBe("ok");
  expect(await anyone.put("b")).toBe("permission denied");
  expect(await anyone.watchOnce("a")).toBe("ok");
  expect(await byCertificate({ "grpcgateway-accept": "*/*" }).put("a")).toBe("user name is empty");
  expect(await byCertificate({ token: "x" }).put("a")).toBe(invalid);
  // The same holds for the calls that a service makes internally on the client's behalf.
  const lock = (metadata: Record<string, string>) => {
    const caller = byCertificate(metadata);
    const { lock } = caller.client(LockDefinition);
    return caller.outcome((options) => lock({ name: bytes("z"), lease: 0n }, options));
  };
  expect(await lock({ "grpcgateway-accept": "*/*" })).toBe("user name is empty");
  expect(await lock({})).toBe("permission denied");
  const token = await anyone.logIn("root", "r");
  expect(await byCertificate({ token }).put("b")).toBe("ok");
  // A plaintext connection has no certificate and therefore no user.
  const plain = await post(plainUrl, "/v3/kv/put", { key: "YQ==", value: "MQ==" });
  expect(plain).toContain("user name is empty");
  const withToken = await post(plainUrl, "/v3/kv/put", { key: "Yg==", value: "MQ==" }, token);
  expect(withToken).toContain("revision");
});

function post(url: string, path: string, body: object, token?: string): Promise<string> {
  const headers = token === undefined ? {} : { authorization: token };
  return new Promise((resolve, reject) => {
    const request = http.request(`${url}${path}`, { method: "POST", headers, agent: false });
    request.on("error", reject);
    request.on("response", (response) => {
      let text = "";
      response.setEncoding("utf8");
      response.on("data", (chunk: string) => {
        text += chunk;
      });
      response.on("end", () => resolve(text));
    });
    request.end(JSON.stringify(body));
  });
}
