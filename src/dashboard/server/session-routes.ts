// Routes that sign in and out with the store's users, and report whether authentication is enabled.
// They also report which keys the user may access, so that the page can hide actions that would fail.

import type { FastifyInstance } from "fastify";
import { z } from "zod";
import type { Permission } from "../../client/auth.ts";
import { type Client, hasReason } from "../../client/index.ts";
import { keyText } from "../../operations/key-files/key-text.ts";
import { sessionCookie, userCookie } from "../../scheduler/transfer/http/session.ts";
import type { OwnPrefixesView, SessionView, SignInRequest } from "../api.ts";
import { parseInput, RequestError, toRequestError } from "./request-error.ts";
import type { RouteContext } from "./route-context.ts";

const maxRoles = 50;

const signInSchema = z.strictObject({
  name: z.string().min(1).max(1024),
  password: z.string().max(1024),
}) satisfies z.ZodType<SignInRequest>;

const nameSchema = z.strictObject({ name: z.string().min(1).max(1024) });

export async function sessionRoutes(server: FastifyInstance, context: RouteContext): Promise<void> {
  const { tokens, tool } = context;

  server.get("/api/session", async (request): Promise<SessionView> => {
    const client = await context.clientOf(request);
    if (await isTokenAccepted(client, "")) return { state: "off", hasScheduler: true, tool };
    const token = await context.tokenOf(request);
    const isSignedIn = token !== "" && (await isTokenAccepted(client, token));
    if (isSignedIn) return { state: "signed-in", hasScheduler: true, tool };
    return { state: "signed-out", hasScheduler: true };
  });

  server.post("/api/session", { bodyLimit: 8192 }, async (request, reply): Promise<SessionView> => {
    const { name, password } = parseInput(signInSchema, request.body);
    const token = await tokens.signIn(request, "dashboard", name, password);
    const isSecure = request.protocol === "https";
    reply.header("set-cookie", [
      sessionCookie(token, isSecure),
      userCookie(token && name, isSecure),
    ]);
    return { state: token === "" ? "off" : "signed-in", hasScheduler: true, tool };
  });

  server.delete("/api/session", async (request, reply): Promise<SessionView> => {
    const isSecure = request.protocol === "https";
    reply.header("set-cookie", [sessionCookie("", isSecure), userCookie("", isSecure)]);
    return { state: "signed-out", hasScheduler: true };
  });

  server.get("/api/own-prefixes", async (request): Promise<OwnPrefixesView> => {
    const { name } = parseInput(nameSchema, request.query);
    return readOwnPrefixes(await context.clientOf(request), name);
  });

  /** Returns whether the store accepts the token, regardless of the permissions that it grants. */
  async function isTokenAccepted(client: Client, token: string): Promise<boolean> {
    try {
      // A serializable read also works without a leader, which is when the dashboard is needed
      // most.
      await client.kv.count("\0", { token, serializable: true });
      return true;
    } catch (error) {
      if (hasReason(error, "permissionDenied")) return true;
      const failure = toRequestError(error);
      if (failure instanceof RequestError && failure.status === 401) return false;
      throw error;
    }
  }
}

/**
 * Returns the permissions of user `name`. `client` must be authenticated as that user or have the
 * root role. The store always lets users read their own account and roles.
 */
async function readOwnPrefixes(client: Client, name: string): Promise<OwnPrefixesView> {
  const { roles } = await client.auth.userGet(name);
  if (roles.includes("root")) return { isRoot: true, prefixes: [""], writable: [{ from: "" }] };
  const found = await Promise.all(
    roles.slice(0, maxRoles).map((role) => client.auth.roleGet(role)),
  );
  const permissions = found.flatMap((role) => role.permissions);
  const writable =
    roles.length > maxRoles
      ? [{ from: "" }]
      : permissions.filter(({ type }) => type !== "read").map(rangeOf);
  const prefixes = permissions
    .filter(({ type }) => type !== "write")
    .map(({ key }) => keyText(key));
  return { prefixes: [...new Set(prefixes)].sort(), writable };
}

/**
 * Converts a permission to a hexadecimal range. An empty range end means the single key, and a zero
 * byte means all keys from `key` onward.
 */
function rangeOf({ key, rangeEnd }: Permission): OwnPrefixesView["writable"][number] {
  const [from, to] = [Buffer.from(key).toString("hex"), Buffer.from(rangeEnd).toString("hex")];
  return to === "00" ? { from } : { from, to: to || `${from}00` };
}
