// One real client with its adapters, and the little that its random program remembers.

import { z } from "zod";
import { PortalRateLimitStore } from "../../src/adapters/express-rate-limit.ts";
import { createSessionStore } from "../../src/adapters/express-session.ts";
import { KeyvPortal } from "../../src/adapters/keyv.ts";
import { portalDriver } from "../../src/adapters/unstorage.ts";
import type { Random } from "../../src/base/random.ts";
import {
  type Client,
  KeptKeys,
  type KeyValue,
  type Lease,
  type Turn,
} from "../../src/client/index.ts";
import type { Report } from "../checkers/history.ts";
import type { Answer, Call, CallHistory, Intent } from "./call-history.ts";
import { openSessions, type Session } from "./sessions.ts";

export interface ActorDependencies {
  readonly history: CallHistory;
  readonly report: Report;
  /** The latest holder of each lock and election, among all clients. */
  readonly holders: Map<string, Turn>;
  sleep(ms: number): Promise<void>;
}

/** Starts one call synchronously, or a short sequence of calls. It never rejects. */
export type Move = (actor: Actor) => Promise<unknown>;

/** Outlasts a run, so that only a call can delete a key. */
export const longTtlMs = 3_600_000;

const schema = z.object({ id: z.string().optional(), tags: z.string() });

export class Actor {
  readonly name: string;
  readonly client: Client;
  readonly random: Random;
  readonly world: ActorDependencies;
  readonly typed;
  readonly keyv;
  readonly storage;
  readonly sessions;
  readonly limiter;
  readonly kept;
  /** One of the latest pairs that a read or an update of each key has returned. */
  readonly pairs = new Map<string, KeyValue>();
  readonly loadedSessions = new Map<string, Session>();
  /** The tag that each kept key should end with, or "" if it should be missing. */
  readonly keptTags = new Map<string, string>();
  /** The lease that some of the client's locks share. */
  lease: Lease | undefined;
  runningFunctions = 0;
  readonly #hasSlowSchema: boolean;

  constructor(name: string, client: Client, random: Random, world: ActorDependencies) {
    this.name = name;
    this.client = client;
    this.random = random;
    this.world = world;
    this.#hasSlowSchema = !random.chance(0.7);
    this.typed = client.typed(
      "typed/",
      this.#hasSlowSchema ? schema.refine(() => this.slowly(3 * random.float(), true)) : schema,
    );
    this.keyv = new KeyvPortal(client);
    this.storage = portalDriver(client);
    this.sessions = openSessions(createSessionStore, client);
    this.limiter = new PortalRateLimitStore(client, "api");
    this.limiter.init({ windowMs: longTtlMs });
    this.kept = new KeptKeys(client, { ttlMs: random.pick([3000, longTtlMs]) });
  }

  call(
    name: string,
    effect: Intent["effect"],
    keys: readonly string[],
    run: (tag: string) => Promise<Answer>,
    more: Partial<Intent> = {},
  ): Promise<Call> {
    const open = [...this.world.history.open].filter(({ client }) => client === this.name);
    const earlier = open.filter(
      (call) => more.waitsFor || call.keys.some((key) => keys.includes(key)),
    );
    const isChecked = this.#hasSlowSchema && name.startsWith("typed.");
    const isBehindCode = earlier.some((call) => call.waitsForCode);
    const isBehindUpdate =
      earlier.some((call) => call.effect === "append") || (isBehindCode && !isChecked);
    const passesUpdates = this.runningFunctions > 0 && isBehindUpdate;
    const waitsForCode = more.waitsForCode || isChecked || isBehindCode;
    const intent = { name, effect, keys, passesUpdates, ...more, waitsForCode };
    return this.world.history.record(this.name, intent, run);
  }

  /** Picks one of a few names, so that calls often meet on a key. */
  pick(prefix = ""): string {
    return prefix + this.random.pick(["a", "a", "b", "c"]);
  }

  /** The body of an update's async function, or of a schema's async check. */
  async slowly<Result>(ms: number, result: Result): Promise<Result> {
    this.runningFunctions++;
    await this.world.sleep(ms);
    this.runningFunctions--;
    return result;
  }
}

/** Returns all keys that `Actor.pick` can return. */
export function keysUnder(prefix: string): string[] {
  return ["a", "b", "c"].map((name) => prefix + name);
}

/** The answer of a call that reports only its success. */
export function done(): Answer {
  return {};
}
