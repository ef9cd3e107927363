// Predicts which clients will lose access after a change to authentication, users or roles, using
// the keys in the store. Agents and Transfers record the identity that they connect with. For
// services and proxies only the registration is known, and other clients leave no trace.

import type { Auth, Permission } from "../../../client/auth.ts";
import type { Client } from "../../../client/client.ts";
import { hasReason } from "../../../client/errors.ts";
import { isOpenEnded, type WireRange } from "../../../client/kv/key-range.ts";
import { ClientKeySource } from "../../../client/watch/key-source.ts";
import { plannerElection, prefixes } from "../../shared/model/keys.ts";
import { accessRecordSchema } from "../../shared/model/records.ts";
import { recordOf, textOf } from "../../shared/store/record.ts";

/**
 * The access being revoked: anonymous access, a user, a password or a role. A role
 * revocation can be limited to one user or one key range.
 */
export type Revocation =
  | { readonly kind: "anonymous" }
  | { readonly kind: "user" | "password"; readonly user: string }
  | {
      readonly kind: "role";
      readonly role: string;
      readonly user?: string;
      readonly range?: WireRange;
    };

interface Caller {
  readonly name: string;
  /** The client's identity, in the format of AccessRecord's `user` field. */
  readonly access: string;
  readonly consequence: string;
}

const maxNames = 20;
/** Maximum number of leases to inspect. Each one takes an RPC. */
const maxLeases = 200;
const registryPrefix = "/micro/registry/";

/**
 * Returns the lines of a warning about the clients that will lose access, or no lines if none will.
 */
export async function lockoutWarnings(client: Client, revocation: Revocation): Promise<string[]> {
  const isEnablingAuth = revocation.kind === "anonymous";
  if ((await client.auth.status()).enabled === isEnablingAuth) return [];
  const callers = await readCallers(client);
  const refused = new Set<string>();
  for (const access of new Set(callers.map(({ access }) => access))) {
    if (await isRefused(client.auth, access, revocation)) refused.add(access);
  }
  return [
    ...paragraph(
      "Warning: these clients will lose access to the store:",
      callers
        .filter(({ access }) => refused.has(access))
        .map(({ name, consequence }) => `${name}: ${consequence}`),
      "Restart them with --user NAME, for a user that can read and write the prefix `scheduler`.",
    ),
    ...paragraph(
      "Warning: these clients will lose their registration unless they connect as a user:",
      isEnablingAuth ? await readRegistered(client) : [],
      "All other clients will also need to authenticate.",
    ),
  ];
}

async function readCallers(client: Client): Promise<Caller[]> {
  const planners = `${plannerElection}/`;
  const { entries } = await new ClientKeySource(client).read([
    prefixes.agents,
    prefixes.accesses,
    planners,
  ]);
  const under = (prefix: string) =>
    entries
      .filter(({ key }) => key.startsWith(prefix))
      .map((entry) => ({ name: entry.key.slice(prefix.length), entry }));
  const accesses = new Map(
    under(prefixes.accesses).map(({ name, entry }) => [
      name,
      recordOf(accessRecordSchema, entry)?.user,
    ]),
  );
  const areAllAlike = new Set(accesses.values()).size === 1;
  const agents = under(prefixes.agents).map(({ name }) => {
    const access = accesses.get(name);
    return {
      name: `agent ${name}`,
      access: access ?? "",
      consequence: effectOnWorkers(access, areAllAlike),
    };
  });
  const transfers = under(planners)
    .map(({ entry }) => textOf(entry))
    .filter((name) => name.startsWith("transfer "))
    .map((name) => ({
      name,
      access: / as (.*)$/.exec(name)?.[1] ?? "",
      consequence: "it will stop planning",
    }));
  return [...agents, ...transfers];
}

/**
 * Describes what happens to a locked-out agent's workers, following the rules in
 * scheduler/agent/lease/lease-watchdog.ts. An agent that records no identity predates those rules.
 */
function effectOnWorkers(access: string | undefined, areAllAlike: boolean): string {
  if (access === undefined)
    return "its workers will stop within seconds, because it runs an older version";
  if (access === "" || areAllAlike) return "its workers will keep running, but cannot be changed";
  return "its workers will stop within seconds and move to agents that still have access";
}

async function isRefused(auth: Auth, access: string, revocation: Revocation): Promise<boolean> {
  const [, by, user] = /^(user|certificate) (.*)$/s.exec(access) ?? [];
  // The user behind a token is unknown, so only anonymous clients can be judged here.
  if (user === undefined) return access === "" && revocation.kind === "anonymous";
  if (revocation.kind === "anonymous") return user !== "root" && !(await maySchedule(auth, user));
  if ((revocation.user ?? user) !== user) return false;
  if (revocation.kind === "role") return !(await maySchedule(auth, user, revocation));
  return revocation.kind === "user" || by === "user";
}

async function maySchedule(
  auth: Auth,
  user: string,
  without?: Extract<Revocation, { kind: "role" }>,
): Promise<boolean> {
  const { roles } = await auth.userGet(user).catch((error) => {
    if (hasReason(error, "userNotFound")) return { roles: [] };
    throw error;
  });
  const kept: Permission[] = [];
  for (const role of roles) {
    const taken = role === without?.role ? without : undefined;
    if (taken && !taken.range) continue;
    if (role === "root") return true;
    const { permissions } = await auth.roleGet(role);
    kept.push(...permissions.filter((one) => !taken?.range || !isSameRange(one, taken.range)));
  }
  const types = kept.filter(coversAgentKeys).map(({ type }) => type);
  return ["read", "write"].every((needed) => types.some((type) => type.includes(needed)));
}

function isSameRange(a: WireRange, b: WireRange): boolean {
  return Buffer.compare(a.key, b.key) === 0 && Buffer.compare(a.rangeEnd, b.rangeEnd) === 0;
}

function coversAgentKeys({ key, rangeEnd }: WireRange): boolean {
  const agents = Buffer.from(prefixes.agents);
  return agents.compare(key) >= 0 && (isOpenEnded(rangeEnd) || agents.compare(rangeEnd) < 0);
}

/**
 * Lists the registered services, proxies and gRPC servers. The last two choose their own prefix, so
 * they are recognized as leased keys that end in an address.
 */
async function readRegistered(client: Client): Promise<string[]> {
  const [{ entries }, { ids }] = await Promise.all([
    new ClientKeySource(client).read([registryPrefix]),
    client.leases.list(),
  ]);
  const leases = await Promise.all(
    ids.slice(0, maxLeases).map((id) => client.leases.timeToLive(id, { keys: true })),
  );
  const servers = leases
    .flatMap(({ keys }) => keys.map((key) => Buffer.from(key).toString()))
    .filter((key) => !key.startsWith(registryPrefix) && /\/[^/]+:\d{2,5}$/.test(key));
  return [
    ...new Set(
      entries.map(({ key }) => `service ${key.slice(registryPrefix.length).split("/", 1)[0]}`),
    ),
    ...servers.map((key) => `proxy or server ${key}`),
  ];
}

function paragraph(head: string, names: readonly string[], advice: string): string[] {
  if (names.length === 0) return [];
  const more = names.length > maxNames ? [`and ${names.length - maxNames} more`] : [];
  // Any client can write these keys, so strip control characters before printing them.
  const shown = [...names.slice(0, maxNames), ...more].map(
    (name) => `  ${name.replace(/\p{Cc}/gu, "?")}`,
  );
  return [head, ...shown, advice];
}
