// One program of another supervisor on its way to being a worker. It knows which of the program's settings were looked
// at, so that none is dropped without a word.

import type { WorkerSpecInput } from "../../../scheduler/model/worker-spec.ts";

export type Fields = Readonly<Record<string, unknown>>;
export type Variables = Readonly<Record<string, string>>;

/** A file to import, and what its format may ask of the surroundings. */
export interface Source {
  /** Absolute. */
  readonly path: string;
  readonly text: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Which of pm2's `env_NAME`, or of Compose's profiles. */
  readonly profile?: string | undefined;
  /** Compose: run commands without their containers. */
  readonly isOnHost?: boolean | undefined;
}

export interface Imported {
  readonly drafts: readonly Draft[];
  /** About the file as a whole. */
  readonly notes: readonly string[];
}

/** Why a file, or one program in it, can not be taken. */
export class ImportError extends Error {
  override readonly name = "ImportError";
  /** The file that the message already names, if any. */
  readonly path: string | undefined;

  constructor(message: string, path?: string) {
    super(message);
    this.path = path;
  }
}

/** Settings that have no counterpart, and what to say of them; null: they mean nothing here. The first match counts. */
export type Leftovers = readonly (readonly [RegExp, string | null])[];

export const keptByAgent = "the agent keeps the log, and `portal worker logs` shows it";

type Spec = Omit<WorkerSpecInput, "name">;
type Signal = NonNullable<Spec["stop"]>["signal"];

const dayMs = 86_400_000;

export class Draft {
  readonly name: string;
  readonly notes: string[] = [];
  /** Unchecked. Undefined when there is a `refusal`. */
  spec: Spec | undefined;
  refusal: string | undefined;
  /** It is made, and waits for `portal worker start`. */
  isStopped = false;
  /** The job runs again before each update of the workers that depend on it. */
  isReleaseJob = false;
  readonly #settings: Map<string, unknown>;
  readonly #seen = new Set<string>();

  constructor(name: string, settings: Fields) {
    this.name = workerName(name);
    if (this.name !== name) this.notes.push(`was called ${JSON.stringify(name)}`);
    this.#settings = new Map(Object.entries(settings));
  }

  /** Makes the specification, or notes why there is none. */
  fill(leftovers: Leftovers, make: (draft: Draft) => Spec): this {
    try {
      this.spec = make(this);
      this.#noteLeftovers(leftovers);
    } catch (error) {
      if (!(error instanceof ImportError)) throw error;
      this.refusal = error.message;
    }
    return this;
  }

  /** Does not count as taking it. */
  has(...names: readonly string[]): boolean {
    return names.some((name) => isGiven(this.#settings.get(name)));
  }

  /** The setting that goes by one of these names. */
  take(...names: readonly string[]): unknown {
    for (const name of names) this.#seen.add(name);
    return names.map((name) => this.#settings.get(name) ?? undefined).find(isGiven);
  }

  text(...names: readonly string[]): string | undefined {
    const value = this.take(...names);
    if (typeof value === "object") throw new ImportError(`${names[0]} must be a text`);
    return value === undefined || value === "" ? undefined : String(value);
  }

  /** `parse` gives undefined for what it does not understand. */
  parsed<Value>(name: string, parse: (text: string) => Value | undefined): Value | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    const value = parse(text);
    if (value === undefined) throw new ImportError(`${name} can not be ${JSON.stringify(text)}`);
    return value;
  }

  number(name: string): number | undefined {
    return this.parsed(name, (text) => (/^-?\d*\.?\d+$/.test(text) ? Number(text) : undefined));
  }

  boolean(name: string): boolean | undefined {
    return this.parsed(name, parseBoolean);
  }

  /** In whole milliseconds, and no longer than a specification takes. */
  duration(name: string, parse: (text: string) => number | undefined): number | undefined {
    const ms = this.parsed(name, parse);
    return ms === undefined ? undefined : Math.min(Math.round(ms), dayMs);
  }

  signal(name: string): Signal {
    const text = this.text(name)?.toUpperCase().replace(/^SIG/, "");
    if (text === undefined) return undefined;
    const short = { 1: "HUP", 2: "INT", 3: "QUIT", 15: "TERM" }[text] ?? text;
    if (/^(TERM|INT|QUIT|HUP|USR[12])$/.test(short)) return `SIG${short}` as Signal;
    this.leave(name, `it gets SIGTERM, not ${text}`);
    return undefined;
  }

  /** Those that a worker can have. */
  variables(given: Fields): Record<string, string> {
    const taken = Object.entries(given).flatMap(([name, value]) => {
      if (value === undefined) return [];
      const text = typeof value === "object" ? JSON.stringify(value) : String(value);
      if (/^[A-Za-z_]\w*$/.test(name)) return [[name, text]];
      this.leave(`the variable ${JSON.stringify(name)}`, "names have letters, digits and _");
      return [];
    });
    return Object.fromEntries(taken);
  }

  leave(what: string, why: string): void {
    this.notes.push(`not taken: ${what} (${why})`);
  }

  #noteLeftovers(leftovers: Leftovers): void {
    const byReason = new Map<string, string[]>();
    for (const [name, value] of this.#settings) {
      if (this.#seen.has(name) || !isGiven(value) || value === false) continue;
      const [, why = "no counterpart here"] = leftovers.find(([it]) => it.test(name)) ?? [];
      if (why !== null) byReason.set(why, [...(byReason.get(why) ?? []), name]);
    }
    for (const [why, names] of byReason) this.leave(names.join(", "), why);
  }
}

/**
 * pm2 and supervisord count only failures that follow a start at once, Portal all within a window. This window is just
 * long enough for so many quick ones, so that a program which ends now and then is never given up.
 */
export function quickFailures(attempts: number, upMs: number, maxDelayMs: number) {
  const windowMs = Math.min(Math.ceil((attempts + 1) * (upMs + maxDelayMs * 1.25)), dayMs);
  return { attempts: Math.min(attempts, 1_000_000), windowMs, maxDelayMs };
}

export function parseBoolean(text: string): boolean | undefined {
  if (/^(true|yes|on|1)$/i.test(text)) return true;
  return /^(false|no|off|0)$/i.test(text) ? false : undefined;
}

/** In all of these formats "1MB" is 1,024 times 1,024 bytes. */
export function parseBytes(text: string): number | undefined {
  const [, amount, unit = ""] = /^(\d+(?:\.\d+)?)\s*([kmgt]?)i?b?$/.exec(text.toLowerCase()) ?? [];
  if (amount === undefined) return undefined;
  return Math.round(Number(amount) * 1024 ** ["", "k", "m", "g", "t"].indexOf(unit));
}

export function workerName(name: string): string {
  const plain = name.normalize("NFKD").replace(/\p{M}/gu, "");
  return (
    plain
      .replace(/[^\w.-]+/g, "-")
      .slice(0, 63)
      .replace(/^[_.-]+|[_.-]+$/g, "") || "worker"
  );
}

export function isFields(value: unknown): value is Fields {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

export function listOf(value: unknown): readonly unknown[] {
  return isGiven(value) ? [value].flat() : [];
}

function isGiven(value: unknown): boolean {
  return value !== undefined && value !== null;
}
