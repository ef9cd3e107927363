// Authenticates HTTP requests and rejects cross-site changes. A session is the store's own token in
// an HttpOnly cookie, so every Transfer can serve every session without keeping state. Scripts send
// `Authorization: Bearer TOKEN` or Basic credentials.

import { createHash } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import type { Client, Party } from "../../../client/client.ts";
import { partyOf, type RemoteEnd } from "./party.ts";
import { SignInQueue } from "./sign-in-queue.ts";

const cookieName = "portal-session";
/** Holds the user's name beside the session. callers.ts explains how it is verified. */
const nameCookie = "portal-user";
const tokenPattern = /^[\x21\x23-\x2b\x2d-\x3a\x3c-\x5b\x5d-\x7e]{1,4096}$/;
/**
 * How long a token for Basic credentials is cached. etcd expires a simple token after 5 minutes
 * without use.
 */
const basicCacheMs = 60_000;
const maxBasicCacheEntries = 1_000;
/** Beyond this number of tokens, the name of the least recently used one is forgotten. */
const maxNames = 10_000;
const maxNameLength = 200;

/** The part of Transfer that has received a request. */
type Service = "dashboard" | "REST";

interface Sender {
  readonly headers: IncomingHttpHeaders;
  readonly socket: RemoteEnd;
}

/** The status and body fields of a rejected request. */
export interface Refusal {
  readonly status: 403 | 415 | 421;
  readonly code: string;
  readonly message: string;
  readonly hint: string;
}

/** The request fields that these checks need. Both fastify's and Node's requests have them. */
export interface RequestHead {
  readonly url?: string;
  readonly method: string;
  readonly headers: IncomingHttpHeaders;
}

/**
 * Resolves the auth token of each request, and caches tokens for Basic credentials for a minute.
 * Use one instance per server.
 */
export class RequestTokens {
  readonly #client: Client;
  readonly #signIns = new SignInQueue();
  readonly #basic = new Map<string, { readonly token: Promise<string>; readonly until: number }>();
  /** The users that have signed in here, by the hash of their token. */
  readonly #names = new Map<string, string>();

  constructor(client: Client) {
    this.#client = client;
  }

  /**
   * Returns the request's token for `CallOptions.token` or `client.as`, or "" for an anonymous
   * request. Rejects with the store's PortalError if Basic credentials are wrong.
   */
  async of(sender: Sender, service: Service): Promise<string> {
    const { headers } = sender;
    const [scheme, credentials] = headers.authorization?.split(" ", 2) ?? [];
    if (credentials !== undefined) {
      if (/^bearer$/i.test(scheme ?? "")) return tokenPattern.test(credentials) ? credentials : "";
      if (/^basic$/i.test(scheme ?? "")) return this.#ofBasic(credentials, sender, service);
    }
    return tokenInCookie(headers.cookie);
  }

  /**
   * Like `of`, but also names the sender for the audit log. The name includes a user only if this
   * server has obtained the token with that user's password. A cookie is no evidence, because the
   * store confirms any name that an administrator claims. The member records the token's user anyway.
   */
  async identify(sender: Sender, service: Service): Promise<{ token: string; party: Party }> {
    const token = await this.of(sender, service);
    const user = this.#names.get(idOf(token));
    if (user !== undefined) this.#remember(token, user);
    // The dashboard's page also calls the REST API.
    const via = token !== "" && sender.headers.authorization === undefined ? "dashboard" : service;
    return { token, party: partyOf(user ? `${via} user ${user}` : via, sender.socket) };
  }

  /**
   * Drops a cached token that the store has rejected, for example after a restart. The next request
   * authenticates again.
   */
  forget({ authorization = "" }: IncomingHttpHeaders): void {
    const [, credentials] = authorization.split(" ", 2);
    if (credentials !== undefined) this.#basic.delete(idOf(credentials));
  }

  /** Authenticates a user after the earlier attempts from the same address have finished. */
  async signIn(
    { socket }: Sender,
    service: Service,
    name: string,
    password: string,
  ): Promise<string> {
    const party = partyOf(service, socket);
    const token = await this.#signIns.run(socket.remoteAddress ?? "", () =>
      signIn(this.#client.onBehalfOf(party), name, password),
    );
    // A substring would retain the password of a Basic header, so the name is copied.
    if (token !== "") this.#remember(token, Buffer.from(name.slice(0, maxNameLength)).toString());
    return token;
  }

  #remember(token: string, user: string): void {
    const id = idOf(token);
    this.#names.delete(id);
    this.#names.set(id, user);
    const [oldest = ""] = this.#names.keys();
    if (this.#names.size > maxNames) this.#names.delete(oldest);
  }

  #ofBasic(credentials: string, sender: Sender, service: Service): Promise<string> {
    const id = idOf(credentials);
    const now = Date.now();
    const known = this.#basic.get(id);
    if (known && known.until > now) return known.token;
    const [name = "", ...rest] = Buffer.from(credentials, "base64").toString().split(":");
    const token = this.signIn(sender, service, name, rest.join(":"));
    token.catch(() => this.#basic.delete(id));
    if (this.#basic.size >= maxBasicCacheEntries) this.#basic.clear();
    this.#basic.set(id, { token, until: now + basicCacheMs });
    return token;
  }
}

function idOf(credentials: string): string {
  return createHash("sha256").update(credentials).digest("base64");
}

/**
 * Returns the store's token for the credentials, or "" if authentication is off. Rejects with the
 * store's PortalError.
 */
export async function signIn(client: Client, name: string, password: string): Promise<string> {
  try {
    return await client.auth.authenticate(name, password);
  } catch (error) {
    if ((error as { reason?: unknown }).reason === "authNotEnabled") return "";
    throw error;
  }
}

/** Returns the Set-Cookie header that starts a session, or that ends it if `token` is empty. */
export function sessionCookie(token: string, isSecure: boolean): string {
  return setCookie(cookieName, token, isSecure);
}

/** Returns the Set-Cookie header that names the session's user, or forgets it if `name` is empty. */
export function userCookie(name: string, isSecure: boolean): string {
  return setCookie(nameCookie, Buffer.from(name).toString("base64url"), isSecure);
}

/** Returns the unverified name of the session's user, provided that `token` is that session's. */
export function nameInCookie({ cookie }: IncomingHttpHeaders, token: string): string | undefined {
  if (tokenInCookie(cookie) !== token) return undefined;
  return Buffer.from(tokenInCookie(cookie, nameCookie), "base64url").toString() || undefined;
}

function setCookie(name: string, value: string, isSecure: boolean): string {
  const end = value === "" ? "; Max-Age=0" : "";
  return `${name}=${value}; Path=/; HttpOnly; SameSite=Strict${isSecure ? "; Secure" : ""}${end}`;
}

/** Whether the request carries credentials. They are not verified here. */
export function hasCredentials(headers: IncomingHttpHeaders): boolean {
  return headers.authorization !== undefined || tokenInCookie(headers.cookie) !== "";
}

function tokenInCookie(header = "", wanted = cookieName): string {
  for (const pair of header.split(";")) {
    const [name, ...value] = pair.trim().split("=");
    if (name === wanted && tokenPattern.test(value.join("="))) return value.join("=");
  }
  return "";
}

/**
 * Protects against cross-site request forgery. Returns the rejection for a change that comes from
 * another origin or is not JSON, and undefined otherwise.
 */
export function rejectCrossSiteChange(request: RequestHead): Refusal | undefined {
  const { method, headers } = request;
  if (method === "GET" || method === "HEAD") return undefined;
  const { origin } = headers;
  const isForeign = origin !== undefined && hostOfOrigin(origin) !== headers.host?.toLowerCase();
  if (isForeign || ["cross-site", "same-site"].includes(String(headers["sec-fetch-site"]))) {
    return {
      status: 403,
      code: "foreign-origin",
      message: "Cross-site requests may not make changes.",
      hint: "Use the dashboard of this server, or a program that sends no Origin header.",
    };
  }
  const type = headers["content-type"];
  if (type === undefined || /^application\/json\s*(?:;|$)/i.test(type)) return undefined;
  const isUpload = request.url?.split("?")[0] === "/manage/artifacts";
  if (isUpload && archiveTypes.includes(type.toLowerCase())) return undefined;
  const accepted = isUpload ? "an archive" : "JSON";
  return {
    status: 415,
    code: "not-json",
    message: `The body's type is ${type.slice(0, 100)}, but only ${accepted} is accepted.`,
    hint: `Send the header Content-Type: application/${isUpload ? "gzip" : "json"}.`,
  };
}

/** The types of an uploaded artifact. As with JSON, a form on another site cannot send them. */
export const archiveTypes: readonly string[] = [
  "application/gzip",
  "application/x-gzip",
  "application/x-tar",
  "application/octet-stream",
];

function hostOfOrigin(origin: string): string | undefined {
  return /^https?:\/\/([^/]+)$/i.exec(origin)?.[1]?.toLowerCase();
}
