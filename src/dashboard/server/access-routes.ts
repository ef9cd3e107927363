// Routes that list and change users and roles. While authentication is enabled, the store allows
// this only with the root role.
//
// The store keeps the user root from losing that role. These routes also keep the caller from losing
// it, because the caller may not know root's password.

import type { FastifyInstance, FastifyRequest } from "fastify";
import { z } from "zod";
import { unreachable } from "../../base/assert.ts";
import { type Client, type ErrorReason, hasReason, PortalError } from "../../client/index.ts";
import {
  lockoutWarnings,
  type Revocation,
} from "../../scheduler/commands/cluster/lockout-warnings.ts";
import { confirmedName } from "../../scheduler/transfer/http/callers.ts";
import { sessionCookie } from "../../scheduler/transfer/http/session.ts";
import type { AccessChange, AccessPreview, RolesView, UsersView } from "../admin-api.ts";
import { grantedRangeOf, rangeOf, scopeOf } from "./key-scopes.ts";
import { parseInput, RequestError } from "./request-error.ts";
import type { RouteContext } from "./route-context.ts";
import { keySchema as key } from "./values.ts";

/** Maximum number of users or roles in a list. Each takes one call to the store. */
const maxListed = 200;
const bodyLimit = 256 * 1024;

const listQuery = z.strictObject({ search: z.string().max(1024).default("") });
const name = z.string().min(1).max(1024);
const password = z
  .string()
  .min(1)
  .refine((text) => Buffer.byteLength(text) <= 72, "bcrypt accepts at most 72 bytes");
const scope = z.discriminatedUnion("kind", [
  z.strictObject({ kind: z.literal("all") }),
  z.strictObject({ kind: z.enum(["key", "prefix", "from"]), key }),
  z.strictObject({ kind: z.literal("range"), key, end: key }),
]);
const type = z.enum(["read", "write", "readwrite"]);
const changeBody = z.discriminatedUnion("action", [
  z.strictObject({ action: z.literal("add-user"), user: name, password: password.optional() }),
  z.strictObject({ action: z.literal("set-password"), user: name, password }),
  z.strictObject({ action: z.literal("delete-user"), user: name }),
  z.strictObject({ action: z.enum(["grant-role", "revoke-role"]), user: name, role: name }),
  z.strictObject({ action: z.enum(["add-role", "delete-role"]), role: name }),
  z.strictObject({ action: z.literal("grant-permission"), role: name, type, scope }),
  z.strictObject({ action: z.literal("revoke-permission"), role: name, scope }),
]) satisfies z.ZodType<AccessChange>;

const failureMessages: Partial<Record<ErrorReason, string>> = {
  userExists: "A user with this name already exists.",
  roleExists: "A role with this name already exists.",
  userNotFound: "This user does not exist.",
  roleNotFound: "This role does not exist.",
  invalidAuthMgmt: "The user root and its role root are required while authentication is on.",
};

export async function accessRoutes(server: FastifyInstance, context: RouteContext): Promise<void> {
  /** Returns the request's client, and its user's name if authentication is enabled. */
  async function callerOf(request: FastifyRequest) {
    const client = await context.clientOf(request);
    const { enabled: isEnabled } = await client.auth.status();
    if (!isEnabled) return { client, isEnabled, self: undefined };
    const token = await context.tokenOf(request);
    const self = basicName(request) ?? (await confirmedName(client, token, request.headers));
    return { client, isEnabled, self };
  }

  server.get("/api/users", async (request): Promise<UsersView> => {
    const { search } = parseInput(listQuery, request.query);
    const { client, ...caller } = await callerOf(request);
    const [{ users }, { roles }] = await Promise.all([
      client.auth.userList(),
      client.auth.roleList(),
    ]);
    const { found, count } = await readMatches(users, search, async (name) => ({
      name,
      roles: (await client.auth.userGet(name)).roles,
    }));
    // The role root can be granted even if it was never created.
    return { ...caller, count, users: found, roleNames: [...new Set([...roles, "root"])] };
  });

  server.get("/api/roles", async (request): Promise<RolesView> => {
    const { search } = parseInput(listQuery, request.query);
    const { client, ...caller } = await callerOf(request);
    const { roles } = await client.auth.roleList();
    const { found, count } = await readMatches(roles, search, async (name) => {
      const { permissions } = await client.auth.roleGet(name);
      return {
        name,
        permissions: permissions.map((one) => ({ type: one.type, scope: scopeOf(one) })),
      };
    });
    return { ...caller, count, roles: found };
  });

  server.post("/api/access/preview", { bodyLimit }, async (request): Promise<AccessPreview> => {
    const change = parseInput(changeBody, request.body);
    const { client, self } = await callerOf(request);
    rejectLockout(change, self);
    const revocation = revocationOf(change);
    return { warnings: revocation ? await lockoutWarnings(client, revocation) : [] };
  });

  server.post("/api/access", { bodyLimit }, async (request, reply) => {
    const change = parseInput(changeBody, request.body);
    const { client, self } = await callerOf(request);
    rejectLockout(change, self);
    await applyChange(client, change).catch((error: unknown) => {
      if (!(error instanceof PortalError)) throw error;
      const message = failureMessages[error.reason];
      throw message ? new RequestError(400, { code: error.reason, message }) : error;
    });
    if (change.action === "set-password" && change.user === self) {
      // The change has invalidated the caller's token.
      context.tokens.forget(request.headers);
      if (request.headers.authorization === undefined) {
        const token = await context.tokens.signIn(request, "dashboard", self, change.password);
        reply.header("set-cookie", sessionCookie(token, request.protocol === "https"));
      }
    }
    return reply.code(204).send();
  });
}

function basicName({ headers }: FastifyRequest): string | undefined {
  const [, credentials] = /^basic (.+)$/i.exec(headers.authorization ?? "") ?? [];
  return credentials && Buffer.from(credentials, "base64").toString().split(":", 1)[0];
}

/** Reads the details of the first names that contain `search`, and omits any deleted meanwhile. */
async function readMatches<View>(
  names: readonly string[],
  search: string,
  read: (name: string) => Promise<View>,
): Promise<{ found: View[]; count: number }> {
  const matches = names.filter((name) => name.toLowerCase().includes(search.toLowerCase()));
  const views = await Promise.all(
    matches.slice(0, maxListed).map((name) =>
      read(name).catch((error: unknown) => {
        if (hasReason(error, "userNotFound") || hasReason(error, "roleNotFound")) return undefined;
        throw error;
      }),
    ),
  );
  const found = views.filter((view) => view !== undefined);
  return { found, count: matches.length - (views.length - found.length) };
}

function rejectLockout(change: AccessChange, self: string | undefined): void {
  const removesRoot =
    change.action === "delete-user" || (change.action === "revoke-role" && change.role === "root");
  if (!removesRoot || change.user !== self) return;
  throw new RequestError(409, {
    code: "lockout",
    message: "This change would lock you out, because you are signed in as this user.",
    hint: "Sign in as another user with the role root to make it.",
  });
}

function revocationOf(change: AccessChange): Revocation | undefined {
  switch (change.action) {
    case "delete-user":
      return { kind: "user", user: change.user };
    case "set-password":
      return { kind: "password", user: change.user };
    case "revoke-role":
      return { kind: "role", role: change.role, user: change.user };
    case "delete-role":
      return { kind: "role", role: change.role };
    case "revoke-permission":
      return { kind: "role", role: change.role, range: rangeOf(change.scope) };
    default:
      return undefined;
  }
}

async function applyChange({ auth }: Client, change: AccessChange): Promise<unknown> {
  switch (change.action) {
    case "add-user": {
      const { user, password } = change;
      return auth.userAdd(user, password === undefined ? { noPassword: true } : { password });
    }
    case "set-password":
      return auth.userChangePassword(change.user, change.password);
    case "delete-user":
      return auth.userDelete(change.user);
    case "grant-role":
      return auth.userGrantRole(change.user, change.role);
    case "revoke-role":
      return auth.userRevokeRole(change.user, change.role);
    case "add-role":
      return auth.roleAdd(change.role);
    case "delete-role":
      return auth.roleDelete(change.role);
    case "grant-permission":
      return auth.roleGrantPermission(change.role, change.type, grantedRangeOf(change.scope));
    case "revoke-permission":
      return auth.roleRevokePermission(change.role, rangeOf(change.scope));
    default:
      return unreachable(change);
  }
}
