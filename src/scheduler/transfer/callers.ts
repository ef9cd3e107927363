// Who stands behind a request: the store as that user sees it, so that its permissions hold, and a name for the history.

import { randomUUID } from "node:crypto";
import type { FastifyRequest } from "fastify";
import type { Client } from "../../client/client.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import type { Author } from "../control/worker-changes.ts";
import { EventWriter } from "../events/event-writer.ts";
import { ClientStore } from "../store/client-store.ts";
import type { Store } from "../store/store.ts";
import { RequestTokens } from "./session.ts";

export interface Caller extends Author {
  /** The store's; "" when the request does not say who it is. */
  readonly token: string;
}

export interface CallersOptions {
  /** For requests that do not say who they are: a store of nobody's. */
  readonly store: Store;
  /** To act as those who say who they are. Without it they are nobody as well. */
  readonly client?: Client | undefined;
}

interface User {
  readonly store: Store;
  readonly events: EventWriter;
  readonly client?: Client;
}

const maxUsers = 1_000;
/** In records. A store without users checks no name. */
const maxNameLength = 1_000;

export class Callers {
  readonly #options: CallersOptions;
  readonly #clock: Clock;
  readonly #tokens: RequestTokens | undefined;
  /** By token. A client that acts as somebody is a few objects; the connection is shared. */
  readonly #users = new Map<string, User>();
  readonly #nobody: User;

  constructor(options: CallersOptions, clock: Clock = systemClock) {
    this.#options = options;
    this.#clock = clock;
    this.#tokens = options.client && new RequestTokens(options.client);
    this.#nobody = this.#user(options.store);
  }

  /** Rejects with the store's PortalError when a password is wrong. */
  async of(request: FastifyRequest): Promise<Caller> {
    const given = (await this.#tokens?.of(request.headers, request.ip)) ?? "";
    // It is kept, and a part of a string keeps the whole: up to a mebibyte of cookies.
    const token = Buffer.from(given).toString();
    const by = nameOf(request.headers.authorization) ?? request.ip;
    const { store, events } = this.#userOf(token);
    return { token, by, store, events, now: () => this.#clock.wallNow() };
  }

  /** The store does not know who sent the request, or not any more. */
  forget(request: FastifyRequest): void {
    this.#tokens?.forget(request.headers);
  }

  #userOf(token: string): User {
    const { client } = this.#options;
    if (token === "" || !client) return this.#nobody;
    const known = this.#users.get(token);
    // The one that was used last is the last to go.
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

/** Of Basic; the store has checked it before anything is written. */
function nameOf(authorization = ""): string | undefined {
  const credentials = /^basic (\S+)$/i.exec(authorization)?.[1];
  if (credentials === undefined) return undefined;
  return Buffer.from(credentials, "base64").toString().split(":", 1)[0]?.slice(0, maxNameLength);
}
