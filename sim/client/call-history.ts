// Records the calls that programs make, in the terms of the model in `call-rules.ts`.
//
// Every value that a call writes contains the call's tag, such as "#17". A put stores only its own
// tag, and an update appends its tag to those that it read. A stored value therefore names the calls
// that produced it, in whatever format an adapter or a typed view wraps it.

import type { EventLog } from "../event-log.ts";

export interface Intent {
  /** The API method, for messages. */
  readonly name: string;
  /**
   * - `save` replaces a value only if the key exists.
   * - `publish` is a write of a recipe, which may repeat it or skip it in favour of a later one.
   * - `count` increments a number.
   */
  readonly effect: "read" | "put" | "append" | "delete" | "save" | "publish" | "count" | "none";
  readonly keys: readonly string[];
  /** Whether the order across keys applies to this write. */
  readonly isPlain?: boolean;
  /** The tags that came with the revision on which this write depends. */
  readonly guard?: string;
  /** The calls that this one must wait for, on any store and under any fault. */
  readonly waitsFor?: readonly Call[];
  /** Whether the call may fail without a fault, because of its options or its function. */
  readonly mayFail?: boolean;
  /** Whether the call was made behind an update, even indirectly, while an async function was running. */
  readonly passesUpdates?: boolean;
  /** Whether the call may wait for an async function or schema: its own, or that of a call before it. */
  readonly waitsForCode?: boolean;
  /** The longest time that the call may take without a fault. */
  readonly maxCalmMs?: number;
}

/** The facts that a successful call has reported. */
export interface Answer {
  readonly revision?: number | undefined;
  /** The tags of each key's value, where "" stands for a missing key. */
  readonly tags?: readonly string[];
  readonly modRevisions?: readonly (number | undefined)[];
  /** Whether a delete or a conditional write has changed the store. */
  readonly hasChanged?: boolean;
  readonly count?: number;
}

export interface Moment {
  /** The position among all invocations and returns. */
  readonly order: number;
  readonly atMs: number;
  /** The highest revision that any member has applied. */
  readonly revision: number;
}

export interface Call extends Intent {
  readonly tag: string;
  readonly client: string;
  readonly start: Moment;
  end: Moment;
  answer?: Answer;
  error?: Error & { readonly notExecuted?: boolean };
  /** Whether the call was unfinished during a fault, or while a write was left behind by one. */
  isDisturbed: boolean;
  /** Whether a connection was refused meanwhile. That excuses a delay or a failure, but no reordering. */
  wasRefused?: boolean;
}

const never: Moment = { order: Infinity, atMs: Infinity, revision: Infinity };

export class CallHistory {
  readonly calls: Call[] = [];
  readonly open = new Set<Call>();
  /** The unfinished calls that a fault has hit, which may be left behind on a silent member. */
  readonly #struck = new Set<Call>();
  readonly #eventLog: EventLog;
  readonly #now: () => Omit<Moment, "order">;
  #order = 0;

  constructor(eventLog: EventLog, now: () => Omit<Moment, "order">) {
    this.#eventLog = eventLog;
    this.#now = now;
  }

  /** Calls `run` synchronously, and resolves when it has succeeded or failed. */
  async record(
    client: string,
    intent: Intent,
    run: (tag: string) => Promise<Answer>,
  ): Promise<Call> {
    const tag = `#${this.calls.length}`;
    const isDisturbed = [...this.#struck].some((other) => other.client === client);
    const call: Call = { ...intent, tag, client, start: this.#moment(), end: never, isDisturbed };
    this.calls.push(call);
    this.open.add(call);
    this.#eventLog.note(client, () => `calls ${tag} ${call.name} ${call.keys.join()}`);
    try {
      call.answer = await run(tag);
    } catch (error) {
      call.error = error as Error;
    }
    call.end = this.#moment();
    this.open.delete(call);
    this.#struck.delete(call);
    this.#eventLog.note(client, () => describeCall(call));
    return call;
  }

  disturb(isAffected: (client: string) => boolean): void {
    for (const call of this.open) {
      if (!isAffected(call.client)) continue;
      call.isDisturbed = true;
      if (call.effect !== "none") this.#struck.add(call);
    }
  }

  noteRefusal(client: string): void {
    for (const call of this.open) call.wasRefused ||= call.client === client;
  }

  #moment(): Moment {
    return { order: this.#order++, ...this.#now() };
  }
}

/** Reports whether a rate limit has refused the call. */
export function isLimited({ error }: Call): boolean {
  return error?.message.includes("--limits-file") === true;
}

/** Returns the tags in a value of any type, as one string. */
export function tagsOf(value: unknown): string {
  return JSON.stringify(value)?.match(/#\d+/g)?.join("") ?? "";
}

export function describeCall({ tag, client, name, keys, start, end, answer, error }: Call): string {
  const outcome = error
    ? `${error}${error.notExecuted ? ", not executed" : ""}`
    : JSON.stringify(answer);
  return `${tag} (${client}: ${name} ${keys.join()} from ${start.atMs.toFixed(1)} to ${end.atMs.toFixed(1)} ms: ${outcome})`;
}
