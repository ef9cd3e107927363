// Creates, parses and verifies deploy tokens, which have the form portal://SECRET@HOST:PORT/PIN.
// On a cluster, a token lists the HOST:PORT of every server, separated by commas.
// The store holds only the hash of a secret. A secret has 256 random bits, so a fast hash suffices.

import { createHash, randomBytes, X509Certificate } from "node:crypto";
import { z } from "zod";
import { formatAddress, type HostPort, parseRemoteAddress } from "../../../base/text/address.ts";
import { pinOf } from "../../../io/net/pinned-tls.ts";
import type { Author } from "../../shared/changes/worker-changes.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { tokenKeys } from "../../shared/model/keys.ts";
import { appOf, isName } from "../../shared/model/names.ts";
import { parseRecord, recordsUnder } from "../../shared/store/record.ts";
import { readServers } from "../../shared/store/server-records.ts";
import { putJson, type Store, unchangedKey } from "../../shared/store/store.ts";

const tokenRecordSchema = z.object({
  id: z.string(),
  sha256: z.string(),
  /** Null for a token of all apps. */
  app: z.string().nullable(),
  createdAt: z.number(),
  createdBy: z.string(),
  expiresAt: z.number().optional(),
  /** Such a token adds a server to the cluster, and can do nothing else. */
  joins: z.boolean().optional(),
});
const identitySchema = z.object({
  certificate: z.string(),
  key: z.string(),
  address: z.object({ host: z.string(), port: z.number() }).optional(),
});

export type TokenRecord = z.output<typeof tokenRecordSchema>;
type Identity = z.output<typeof identitySchema>;

export interface DeployToken {
  readonly secret: string;
  readonly addresses: readonly HostPort[];
  readonly pin: string;
}

/** One-off jobs cut their worker's name to 50 characters, which must not change their app. */
const maxAppLength = 49;

const defaultJoinTtlMs = 3_600_000;
/** Transfer 0.3.0 would ignore `expiresAt` and `joins`. It rejects a hash that has this prefix. */
const expiringPrefix = "expiring:";

export interface TokenOptions {
  /** "host" or "host:port", or several with commas. They replace the addresses of the servers. */
  readonly address?: string | undefined;
  readonly ttlMs?: number | undefined;
  /** A join token always expires. */
  readonly joins?: boolean | undefined;
}

export async function createToken(
  { store, by, now }: Pick<Author, "store" | "by" | "now">,
  app: string | null,
  { address, joins, ttlMs = joins ? defaultJoinTtlMs : undefined }: TokenOptions = {},
): Promise<{
  readonly id: string;
  readonly token: string;
  readonly expiresAt: number | undefined;
}> {
  if (app !== null && (!isName(app) || appOf(app) !== app || app.length > maxAppLength)) {
    throw new ControlError("invalid", `Cannot create a token: "${app}" is not an app's name`, {
      hint: `use a worker's name up to its first dot, with at most ${maxAppLength} characters`,
    });
  }
  const { identity } = await readIdentity(store);
  if (!identity?.address) {
    throw new ControlError("conflict", "Cannot create a token: no Transfer accepts tokens yet", {
      hint: "run `sudo portal setup`, or start `portal transfer --deploy-listen :2382`",
    });
  }
  const { host, port } = identity.address;
  const servers = await serverAddresses(store, joins);
  if (joins && servers.length === 0) {
    throw new ControlError("conflict", "Cannot create a token: no server has a private address", {
      hint: "run `sudo portal setup --private-address IP` with an address that the new server can reach",
    });
  }
  const addresses = parseAddresses(address || servers.join() || formatAddress(host, port), port);
  if (!addresses)
    throw new ControlError("invalid", `--address: "${address}" is not host or host:port`);
  const secret = randomBytes(32).toString("base64url");
  const { id, sha256: hash } = hashOf(secret);
  const expiresAt = ttlMs === undefined ? undefined : now() + ttlMs;
  const sha256 = expiresAt === undefined ? hash : expiringPrefix + hash;
  const record = { id, sha256, app, createdAt: now(), createdBy: by, expiresAt, joins };
  await store.commit([], [putJson(tokenKeys.records + id, record)]);
  const pin = pinOf(new X509Certificate(identity.certificate));
  const places = addresses.map((one) => formatAddress(one.host, one.port));
  return { id, token: `portal://${secret}@${places}/${pin}`, expiresAt };
}

/** Returns the "host" or "host:port" of each server of a cluster. */
export async function serverAddresses(store: Store, isPrivate = false): Promise<string[]> {
  return (await readServers(store))
    .filter(({ isRemoved }) => !isRemoved)
    .map(({ address, publicAddress }) => (isPrivate ? bracketed(address) : publicAddress));
}

export async function listTokens(store: Store): Promise<TokenRecord[]> {
  const { entries } = await store.read([tokenKeys.records]);
  const tokens = recordsUnder(entries, tokenKeys.records, tokenRecordSchema);
  return tokens.sort((a, b) => a.createdAt - b.createdAt);
}

export async function revokeToken(store: Store, id: string): Promise<void> {
  const key = tokenKeys.records + id;
  if ((await store.readKeys([key])).entries.length === 0) {
    throw new ControlError("not-found", "There is no token with this id", {
      hint: "`portal token list` shows the ids",
    });
  }
  await store.commit([], [{ delete: key }]);
}

/** Throws a ControlError unless the secret belongs to a current token of the expected kind. */
export async function verifySecret(
  store: Store,
  secret: string,
  { joins, nowMs }: { readonly joins: boolean; readonly nowMs: number },
): Promise<TokenRecord> {
  const { id, sha256 } = hashOf(secret);
  const [entry] = (await store.readKeys([tokenKeys.records + id])).entries;
  const record = entry && parseRecord(tokenRecordSchema, entry);
  const refusal = (problem: string) =>
    new ControlError("unauthenticated", `The ${joins ? "join" : "deploy"} token ${problem}`, {
      hint: `create another one on the server with \`portal token create ${joins ? "--join" : "APP"}\``,
    });
  if (record?.sha256.replace(expiringPrefix, "") !== sha256)
    throw refusal("is unknown or was revoked");
  if (record.expiresAt !== undefined && record.expiresAt <= nowMs)
    throw refusal(`expired at ${new Date(record.expiresAt).toISOString()}`);
  if (Boolean(record.joins) !== joins)
    throw refusal(`was created for ${joins ? "deploys" : "adding a server"}`);
  return record;
}

export function parseToken(text: string): DeployToken | undefined {
  const [, secret, servers = "", pin] =
    /^["']?portal:\/\/([\w-]{43})@([^/]+)\/([\w-]{43})["']?$/.exec(text.trim()) ?? [];
  const addresses = parseAddresses(servers);
  return secret && pin && addresses ? { secret, addresses, pin } : undefined;
}

/** Parses a list with commas. Returns undefined if any of its addresses is invalid. */
export function parseAddresses(text: string, defaultPort?: number): HostPort[] | undefined {
  const addresses = text.split(",").map((one) => parseRemoteAddress(one, defaultPort));
  return addresses.every((one) => typeof one !== "string") ? addresses : undefined;
}

/**
 * Changes the certificate and address for new tokens. They are in the store, so that all Transfers
 * share them and tokens still work after a restore.
 */
export async function updateIdentity(
  store: Store,
  update: (current: Identity | undefined) => Promise<Identity>,
): Promise<Identity> {
  for (;;) {
    const { entry, identity } = await readIdentity(store);
    const next = await update(identity);
    if (JSON.stringify(next) === JSON.stringify(identity)) return next;
    const key = tokenKeys.identity;
    const { committed } = await store.commit([unchangedKey(key, entry)], [putJson(key, next)]);
    if (committed) return next;
  }
}

async function readIdentity(store: Store) {
  const [entry] = (await store.readKeys([tokenKeys.identity])).entries;
  return { entry, identity: entry && parseRecord(identitySchema, entry) };
}

function bracketed(ip: string): string {
  return ip.includes(":") ? `[${ip}]` : ip;
}

function hashOf(secret: string) {
  const sha256 = createHash("sha256").update(secret).digest("hex");
  return { id: sha256.slice(0, 12), sha256 };
}
