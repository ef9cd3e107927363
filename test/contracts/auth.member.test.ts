// The contract that every `Auth` implementation must satisfy. Set PORTAL_TEST_STORE to an etcd
// endpoint to run the suite against etcd instead.

import { generateKeyPairSync } from "node:crypto";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { Status } from "../../src/base/status.ts";
import { patience } from "../../src/base/testing/patience.ts";
import { Client } from "../../src/client/index.ts";
import type { Auth } from "../../src/micro/auth/auth.ts";
import { MemoryAuth } from "../../src/micro/auth/memory-auth.ts";
import { PortalAuth } from "../../src/micro/auth/portal-auth.ts";
import { Portal } from "../../src/portal.ts";

interface Fixture {
  /** Opens the same accounts and rules, as another process would. */
  readonly open: () => Auth;
  readonly close: () => Promise<void>;
}

const key = "a key of at least thirty-two bytes";

function clientFixture(endpoints: readonly string[], end?: () => Promise<void>): Fixture {
  const client = new Client({ endpoints });
  const prefix = `/auth-${process.pid}/`;
  const opened: Auth[] = [];
  return {
    open: () => {
      const auth = new PortalAuth(client, { key, prefix });
      opened.push(auth);
      return auth;
    },
    close: async () => {
      for (const auth of opened) await auth.close();
      await client.delete({ prefix });
      await client.close();
      await end?.();
    },
  };
}

const fixtures: Record<string, () => Promise<Fixture>> = {
  memory: async () => {
    const auth = new MemoryAuth({ key });
    return { open: () => auth, close: () => auth.close() };
  },
  portal: async () => {
    const portal = await Portal.start({ memory: true });
    return clientFixture(portal.endpoints, () => portal.close());
  },
};
const { PORTAL_TEST_STORE: endpoint } = process.env;
if (endpoint) fixtures.etcd = async () => clientFixture([endpoint]);

const unauthenticated = { code: Status.UNAUTHENTICATED };
const denied = { code: Status.PERMISSION_DENIED };
const invalid = { code: Status.INVALID_ARGUMENT };

describe.each(endpoint ? ["etcd"] : Object.keys(fixtures))("auth: %s", (name) => {
  let fixture: Fixture;
  let auth: Auth;
  let other: Auth;
  beforeAll(async () => {
    fixture = await (fixtures[name] as () => Promise<Fixture>)();
    auth = fixture.open();
    other = fixture.open();
  });
  afterAll(() => fixture?.close());

  it("issues tokens that every process accepts", async () => {
    const ann = await auth.generate("ann@example.com", {
      secret: "correct horse",
      scopes: ["admin"],
      metadata: { team: "blue" },
    });
    expect(ann.secret).toBe("correct horse");
    const token = await other.token({ id: ann.id, secret: ann.secret });
    expect(token.expiresInMs).toBe(600_000);
    const { secret: _, ...account } = ann;
    expect(await auth.inspect(token.accessToken)).toEqual(account);
    expect(await auth.inspect(token.accessToken)).toEqual(account);
    const { refreshToken } = token;
    const renewed = await auth.token({ refreshToken });
    expect(await other.inspect(renewed.accessToken)).toEqual(account);
  });

  it("rejects malformed tokens, forged tokens and tokens of the wrong kind", async () => {
    const { id, secret } = await auth.generate("bob");
    const { accessToken, refreshToken } = await auth.token({ id, secret });
    await expect(auth.inspect(refreshToken)).rejects.toMatchObject(unauthenticated);
    const swapped = auth.token({ refreshToken: accessToken });
    await expect(swapped).rejects.toMatchObject(unauthenticated);
    const [head, claims, signature] = accessToken.split(".");
    const changed = Buffer.from(claims as string, "base64url")
      .toString()
      .replace("bob", "ann");
    const forged = `${head}.${Buffer.from(changed).toString("base64url")}.${signature}`;
    for (const bad of ["", "a.b.c", forged, "x".repeat(100_000)]) {
      const error = await auth.inspect(bad).catch((thrown: unknown) => thrown);
      expect(error).toMatchObject(unauthenticated);
      if (bad !== "") expect(String(error)).not.toContain(bad);
    }
  });

  it("reveals neither the secret nor whether the id or the secret was wrong", async () => {
    await auth.generate("cid", { secret: "something long" });
    const wrong = await auth.token({ id: "cid", secret: "something else" }).catch((error) => error);
    const unknown = await auth.token({ id: "dan", secret: "something else" }).catch((one) => one);
    expect(wrong).toMatchObject(unauthenticated);
    expect(unknown.message).toBe(wrong.message);
    expect(wrong.message).not.toContain("something");
    const short = await auth.generate("eve", { secret: "hunter2" }).catch((error) => error);
    expect(short).toMatchObject(invalid);
    expect(short.message).not.toContain("hunter2");
  });

  it("invalidates a deleted account's credentials, even if its id is reused", async () => {
    const { id, secret } = await auth.generate("fay");
    const { refreshToken } = await auth.token({ id, secret });
    await expect(other.generate("fay")).rejects.toMatchObject({ code: Status.ALREADY_EXISTS });
    await auth.deleteAccount("fay");
    await auth.deleteAccount("fay");
    await expect(auth.token({ id, secret })).rejects.toMatchObject(unauthenticated);
    await auth.generate("fay");
    await expect(auth.token({ refreshToken })).rejects.toMatchObject(unauthenticated);
  });

  it("applies the rule with the highest priority, and denies access when no rule matches", async () => {
    const admin = { id: "ann", scopes: ["admin"], metadata: {} };
    const guest = { id: "gus", scopes: [], metadata: {} };
    const buy = { service: "shop", endpoint: "buy" };
    const list = { service: "shop", endpoint: "list" };
    await expect(auth.verify(admin, buy)).rejects.toMatchObject(denied);
    await auth.setRule({ id: "members", scope: "*", service: "shop" });
    await auth.setRule({ id: "public", scope: null, service: "shop", endpoint: "list" });
    await auth.verify(guest, buy);
    await auth.verify(undefined, list);
    await expect(auth.verify(undefined, buy)).rejects.toMatchObject(unauthenticated);
    await expect(auth.verify(guest, { ...buy, service: "bank" })).rejects.toMatchObject(denied);
    await auth.setRule({ id: "closed", scope: "*", endpoint: "buy", access: "denied" });
    await expect(auth.verify(admin, buy)).rejects.toThrow("account ann to call shop/buy");
    await auth.setRule({ id: "admins", scope: "admin", service: "shop", priority: 1 });
    await auth.verify(admin, buy);
    await expect(auth.verify(guest, buy)).rejects.toMatchObject(denied);
    await vi.waitFor(() => other.verify(admin, buy), patience);
    await vi.waitFor(async () => expect(await other.rules()).toHaveLength(4), patience);
    await auth.setRule({ id: "closed", scope: "*", service: "bank", access: "denied" });
    await auth.verify(guest, buy);
    await auth.deleteRule("members");
    await auth.deleteRule("members");
    await expect(auth.verify(guest, buy)).rejects.toMatchObject(denied);
    expect((await auth.rules()).map(({ id }) => id)).toEqual(["admins", "closed", "public"]);
  });

  it("rejects invalid or oversized ids, rules, secrets and metadata", async () => {
    const long = "x".repeat(200);
    for (const id of ["", "a b", "a\n", long]) {
      await expect(auth.generate(id)).rejects.toMatchObject(invalid);
      await expect(auth.setRule({ id, scope: "*" })).rejects.toMatchObject(invalid);
    }
    await expect(auth.setRule({ id: "a", scope: "" })).rejects.toMatchObject(invalid);
    const misspelt = { id: "a", scope: "*", acces: "denied" };
    await expect(auth.setRule(misspelt)).rejects.toThrow("acces");
    for (const id of ["", "\ud800", long]) {
      await expect(auth.token({ id, secret: "a secret" })).rejects.toMatchObject(invalid);
      await expect(auth.deleteAccount(id)).rejects.toMatchObject(invalid);
      await expect(auth.deleteRule(id)).rejects.toMatchObject(invalid);
    }
    const metadata = { long: "x".repeat(3_000) };
    await expect(auth.generate("hal", { metadata })).rejects.toThrow("2048 bytes");
    await expect(auth.generate("hal", { secret: long })).rejects.toMatchObject(invalid);
  });
});

it.each(["ed25519", "ec", "rsa"] as const)(
  "a public %s key can verify tokens but cannot sign them",
  async (kind) => {
    const pem = {
      publicKeyEncoding: { type: "spki", format: "pem" },
      privateKeyEncoding: { type: "pkcs8", format: "pem" },
    } as const;
    const { privateKey, publicKey } =
      kind === "ed25519"
        ? generateKeyPairSync(kind, pem)
        : kind === "ec"
          ? generateKeyPairSync(kind, { namedCurve: "P-256", ...pem })
          : generateKeyPairSync(kind, { modulusLength: 2_048, ...pem });
    const issuer = new MemoryAuth({ key: privateKey });
    const verifier = new MemoryAuth({ key: publicKey });
    const { id, secret } = await issuer.generate("ann");
    const { accessToken } = await issuer.token({ id, secret });
    expect((await verifier.inspect(accessToken)).id).toBe("ann");
    await verifier.generate("ann", { secret });
    await expect(verifier.token({ id, secret })).rejects.toThrow("only the public key");
    const stranger = new MemoryAuth({ key });
    await expect(stranger.inspect(accessToken)).rejects.toMatchObject(unauthenticated);
  },
);

it("a short or malformed key is rejected without appearing in the error", () => {
  const damaged = "-----BEGIN PRIVATE KEY-----\nsecret\n-----END PRIVATE KEY-----";
  for (const bad of ["secret", damaged]) {
    expect(() => new MemoryAuth({ key: bad })).toThrow(TypeError);
    expect(() => new MemoryAuth({ key: bad })).not.toThrow("secret");
  }
});
