// Who a request over HTTP acts as, and whether it may be a page's of somebody else. A session is the store's own token,
// in a cookie that no script can read, so that every Transfer serves every session and none keeps any. Scripts send
// `Authorization: Bearer TOKEN`, or Basic with a name and a password.

import { createHash } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import type { Client } from "../../client/client.ts";
import { SignIns } from "./sign-ins.ts";

const COOKIE = "portal-session";
const TOKEN = /^[\x21\x23-\x2b\x2d-\x3a\x3c-\x5b\x5d-\x7e]{1,4096}$/;
/** etcd forgets a simple token that nobody has used for 5 minutes. */
const basicKeptMs = 60_000;
const maxBasicKept = 1_000;

/** The reply's status, and what its body says. */
export interface Refusal {
  readonly status: 403 | 415 | 421;
  readonly code: string;
  readonly message: string;
  readonly hint: string;
}

/** The part of a request that is looked at here; fastify's and Node's have it. */
export interface RequestHead {
  readonly method: string;
  readonly headers: IncomingHttpHeaders;
}

/** Finds the token of each request. One for a server; keeps what Basic has signed in for a minute. */
export class RequestTokens {
  readonly #client: Client;
  readonly #signIns = new SignIns();
  readonly #basic = new Map<string, { readonly token: Promise<string>; readonly until: number }>();

  constructor(client: Client) {
    this.#client = client;
  }

  /**
   * For `CallOptions.token` or `client.as`. "" when the request does not say who it is: good for a store without
   * authentication. Rejects with the store's PortalError when name or password of a Basic header are wrong. `sender`: the
   * address from which it comes.
   */
  async of(headers: IncomingHttpHeaders, sender = ""): Promise<string> {
    const [scheme, credentials] = headers.authorization?.split(" ", 2) ?? [];
    if (credentials !== undefined) {
      if (/^bearer$/i.test(scheme ?? "")) return TOKEN.test(credentials) ? credentials : "";
      if (/^basic$/i.test(scheme ?? "")) return this.#ofBasic(credentials, sender);
    }
    return tokenInCookie(headers.cookie);
  }

  /** The store has refused the token of a request: it may have been started anew. The next one signs in again. */
  forget({ authorization = "" }: IncomingHttpHeaders): void {
    const [, credentials] = authorization.split(" ", 2);
    if (credentials !== undefined) this.#basic.delete(idOf(credentials));
  }

  /** As the function of that name, in the sender's turn. */
  signIn(sender: string, name: string, password: string): Promise<string> {
    return this.#signIns.run(sender, () => signIn(this.#client, name, password));
  }

  #ofBasic(credentials: string, sender: string): Promise<string> {
    const id = idOf(credentials);
    const now = Date.now();
    const known = this.#basic.get(id);
    if (known && known.until > now) return known.token;
    const [name = "", ...rest] = Buffer.from(credentials, "base64").toString().split(":");
    const token = this.signIn(sender, name, rest.join(":"));
    token.catch(() => this.#basic.delete(id));
    if (this.#basic.size >= maxBasicKept) this.#basic.clear();
    this.#basic.set(id, { token, until: now + basicKeptMs });
    return token;
  }
}

function idOf(credentials: string): string {
  return createHash("sha256").update(credentials).digest("base64");
}

/** The store's token for a name and a password; "" when it has no authentication. Rejects with its PortalError. */
export async function signIn(client: Client, name: string, password: string): Promise<string> {
  try {
    return await client.auth.authenticate(name, password);
  } catch (error) {
    if ((error as { reason?: unknown }).reason === "authNotEnabled") return "";
    throw error;
  }
}

/** The Set-Cookie header that begins a session; with "" as its token the one that ends it. */
export function sessionCookie(token: string, isSecure: boolean): string {
  const end = token === "" ? "; Max-Age=0" : "";
  return `${COOKIE}=${token}; Path=/; HttpOnly; SameSite=Strict${isSecure ? "; Secure" : ""}${end}`;
}

/** Whether it says who it is; not whether that is true. */
export function hasCredentials(headers: IncomingHttpHeaders): boolean {
  return headers.authorization !== undefined || tokenInCookie(headers.cookie) !== "";
}

function tokenInCookie(header = ""): string {
  for (const pair of header.split(";")) {
    const [name, ...value] = pair.trim().split("=");
    if (name === COOKIE && TOKEN.test(value.join("="))) return value.join("=");
  }
  return "";
}

/**
 * Why a change is refused before anything looks at it; undefined when it may pass. No page of another origin can ask
 * for one.
 */
export function refuseForeignChange(request: RequestHead): Refusal | undefined {
  const { method, headers } = request;
  if (method === "GET" || method === "HEAD") return undefined;
  const { origin } = headers;
  const isForeign = origin !== undefined && hostOfOrigin(origin) !== headers.host?.toLowerCase();
  if (isForeign || ["cross-site", "same-site"].includes(String(headers["sec-fetch-site"]))) {
    return {
      status: 403,
      code: "foreign-origin",
      message: "This change was asked for by a page of another site.",
      hint: "Use the dashboard of this server, or a program that sends no Origin header.",
    };
  }
  const type = headers["content-type"];
  if (type === undefined || /^application\/json\s*(?:;|$)/i.test(type)) return undefined;
  return {
    status: 415,
    code: "not-json",
    message: `The body's type is ${type.slice(0, 100)}; only JSON is taken.`,
    hint: "Send the header Content-Type: application/json.",
  };
}

function hostOfOrigin(origin: string): string | undefined {
  return /^https?:\/\/([^/]+)$/i.exec(origin)?.[1]?.toLowerCase();
}
