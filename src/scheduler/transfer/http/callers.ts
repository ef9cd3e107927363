// Resolves the caller of an HTTP request. A caller has a store that enforces the user's
// permissions and names the caller in the audit log, and a name for the history.

import { randomUUID } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import type { FastifyRequest } from "fastify";
import { parseJsonObject } from "../../../base/encoding/try-parse-json.ts";
import type { Client } from "../../../client/client.ts";
import { type Clock, systemClock } from "../../../io/time/clock.ts";
import type { Author } from "../../shared/changes/worker-changes.ts";
import { ClientStore } from "../../shared/store/client-store.ts";
import { EventWriter } from "../../shared/store/event-writer.ts";
import type { Store } from "../../shared/store/store.ts";
import { partyOf } from "./party.ts";
import { nameInCookie, RequestTokens } from "./session.ts";

export interface Caller extends Author {
  /** The caller's auth token for the store. Empty for an anonymous request. */
  readonly token: string;
  /** Has the permissions of `store` but names no caller, for work that several requests share. */
  readonly sharedStore: Store;
}

export interface CallersOptions {
  /** Store for anonymous requests. It must carry no credentials. */
  readonly store: Store;
  /** Client for acting as authenticated callers. Without it, all requests are anonymous. */
  readonly client?: Client | undefined;
  readonly tokens?: RequestTokens;
}

interface User {
  readonly store: Store;
  readonly events: EventWriter;
  readonly client?: Client;
  /** Set once the store has confirmed it. */
  name?: string | undefined;
}

const maxUsers = 1_000;
/**
 * Maximum length of a caller's name in records. With authentication off, the store does not
 * validate names.
 */
const maxNameLength = 1_000;

export class Callers {
  readonly #options: CallersOptions;
  readonly #clock: Clock;
  readonly #tokens: RequestTokens | undefined;
  /** LRU cache of users by token. Each is only a few objects, because all share one connection. */
  readonly #users = new Map<string, User>();
  readonly #anonymous: User;

  constructor(options: CallersOptions, clock: Clock = systemClock) {
    this.#options = options;
    this.#clock = clock;
    this.#tokens = options.tokens ?? (options.client && new RequestTokens(options.client));
    this.#anonymous = this.#user(options.store);
  }

  /**
   * Returns the request's caller. Rejects with the store's PortalError if the password is wrong.
   */
  async of(request: FastifyRequest): Promise<Caller> {
    const { token: rawToken = "", party = partyOf("REST", request.socket) } =
      (await this.#tokens?.identify(request, "REST")) ?? {};
    // Copy the token before caching it. A substring would retain the whole header, which can be a
    // mebibyte of cookies.
    const token = Buffer.from(rawToken).toString();
    const user = this.#userOf(token);
    const { store: sharedStore, client } = user;
    const store = sharedStore.onBehalfOf?.(party) ?? sharedStore;
    const events: Caller["events"] = { write: (written) => user.events.write(written, store) };
    const basicName = nameOf(request.headers.authorization);
    // Only a change records its author.
    if (client && basicName === undefined && request.method !== "GET") {
      user.name ??= (await confirmedName(client.onBehalfOf(party), token, request.headers))?.slice(
        0,
        maxNameLength,
      );
    }
    const by = basicName ?? user.name ?? request.ip;
    return { token, by, store, sharedStore, events, now: () => this.#clock.wallNow() };
  }

  /** Drops the request's cached token after the store has rejected it. */
  forget(request: FastifyRequest): void {
    this.#tokens?.forget(request.headers);
  }

  #userOf(token: string): User {
    const { client } = this.#options;
    if (token === "" || !client) return this.#anonymous;
    const known = this.#users.get(token);
    // Reinsert the entry to mark it as most recently used.
    this.#users.delete(token);
    const user = known ?? this.#signedIn(client.as(token));
    this.#users.set(token, user);
    const [oldest] = this.#users.keys();
    if (this.#users.size > maxUsers && oldest !== undefined) this.#users.delete(oldest);
    return user;
  }

  #signedIn(client: Client): User {
    return { ...this.#user(new ClientStore(client)), client };
  }

  #user(store: Store): User {
    const name = randomUUID().slice(0, 8);
    return { store, events: new EventWriter(name, { store, clock: this.#clock }) };
  }

  async close(): Promise<void> {
    await Promise.all([...this.#users.values()].map(({ client }) => client?.close()));
    this.#users.clear();
  }
}

/**
 * Returns the user name from a Basic header. The store verifies the credentials before anything is
 * written.
 */
function nameOf(authorization = ""): string | undefined {
  const credentials = /^basic (\S+)$/i.exec(authorization)?.[1];
  if (credentials === undefined) return undefined;
  return Buffer.from(credentials, "base64").toString().split(":", 1)[0]?.slice(0, maxNameLength);
}

/**
 * Finds the user behind a token, for the history. The store has no call that returns it. A request
 * therefore only claims a name, and the store confirms the claim: it lets users read their own
 * account and, unless they have the root role, no other. Returns the name from a JWT or from the
 * session's cookie, or undefined if the store does not confirm it. `client` must act with `token`.
 */
export async function confirmedName(
  client: Client,
  token: string,
  headers: IncomingHttpHeaders,
): Promise<string | undefined> {
  const name = nameInJwt(token) ?? nameInCookie(headers, token);
  if (name === undefined) return undefined;
  // If the store is unreachable or rejects the token, the change itself reports that.
  return client.auth.userGet(name).then(
    () => name,
    () => undefined,
  );
}

function nameInJwt(token: string): string | undefined {
  const [, payload = ""] = token.split(".");
  const username = parseJsonObject(Buffer.from(payload, "base64url").toString())?.username;
  return typeof username === "string" ? username : undefined;
}
