// Checks that Portal's JSON web tokens interoperate with a real etcd's. With the same key, each
// server must accept the other's tokens for every signing method, and both must reject altered
// tokens.

import { generateKeyPairSync, randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { expect, onTestFinished, test } from "vitest";
import { connect } from "../../support/etcd-client.mjs";
import { cheapPasswords, serverKinds, startServerForTest, temporaryPaths } from "../fixtures.mjs";

const bytes = (text) => Buffer.from(text);

const rsa = () => generateKeyPairSync("rsa", { modulusLength: 2048 });
const curve = (namedCurve) => () => generateKeyPairSync("ec", { namedCurve });
const keys = {
  RS256: rsa,
  RS512: rsa,
  PS256: rsa,
  PS384: rsa,
  ES256: curve("prime256v1"),
  ES384: curve("secp384r1"),
  ES512: curve("secp521r1"),
  EdDSA: () => generateKeyPairSync("ed25519"),
  HS256: undefined,
  HS512: undefined,
};

const newPath = temporaryPaths("jwt");

/** CI checks one method of each family. The others differ only in the hash or the curve. */
export const ciMethods = ["RS256", "PS256", "ES256", "EdDSA", "HS256"];
export const releaseMethods = Object.keys(keys).filter((method) => !ciMethods.includes(method));

export function testTokens(methods) {
  test.each(methods)("%s: Portal and etcd accept each other's tokens", exchangeTokens);
}

async function exchangeTokens(method) {
  const args = [cheapPasswords, `--auth-token=${authToken(method, keys[method])}`];
  const servers = await Promise.all(serverKinds.map((kind) => startServerForTest(kind, { args })));
  const clients = servers.map(({ endpoint }) => connect(endpoint));
  onTestFinished(() => {
    for (const client of clients) client.close();
  });
  await Promise.all(clients.map(enable));
  const tokens = await Promise.all(clients.map((client) => logIn(client)));
  for (const token of tokens) {
    for (const client of clients) await put(client, token);
    await checkAlteredTokens(clients, token);
  }
}

function file(name, content) {
  const path = newPath(name);
  writeFileSync(path, content);
  return path;
}

function authToken(method, makeKeys) {
  if (makeKeys === undefined) {
    return `jwt,sign-method=${method},priv-key=${file(`${method}.key`, randomBytes(64))},ttl=5m`;
  }
  const { publicKey, privateKey } = makeKeys();
  const pub = file(`${method}.pub`, publicKey.export({ type: "spki", format: "pem" }));
  const priv = file(`${method}.key`, privateKey.export({ type: "pkcs8", format: "pem" }));
  return `jwt,sign-method=${method},pub-key=${pub},priv-key=${priv},ttl=5m`;
}

async function enable(client) {
  await client.call("userAdd", { name: "root", password: "r", options: { noPassword: false } });
  await client.call("userGrantRole", { user: "root", role: "root" });
  await client.call("authEnable", {});
}

async function logIn(client) {
  return (await client.call("authenticate", { name: "root", password: "r" })).token;
}

function put(client, token) {
  return client.call("put", { key: bytes("a"), value: bytes("1") }, { token });
}

/**
 * Checks that the servers reject a token with an altered part or with another signing method in its
 * header.
 */
async function checkAlteredTokens(clients, token) {
  const [header, claims, signature] = token.split(".");
  const other = (part) => `${part.slice(0, -2)}${part.endsWith("AA") ? "BB" : "AA"}`;
  const encoded = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
  const root = { username: "root", revision: 1000 };
  const changed = [
    `${header}.${claims}.${other(signature)}`,
    `${header}.${claims}.`,
    `${header}.${claims}`,
    `${header}.${encoded(root)}.${signature}`,
    `${encoded({ alg: "none" })}.${encoded(root)}.`,
    `${encoded({ alg: "HS384", typ: "JWT" })}.${claims}.${signature}`,
    `${token}.${signature}`,
    `${header}.${claims}.${signature}=`,
  ];
  for (const one of changed) {
    for (const client of clients) {
      await expect(put(client, one), one).rejects.toThrow(/invalid auth token/);
    }
  }
}
