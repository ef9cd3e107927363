// A program from another supervisor that is being converted to a worker. The draft tracks which
// settings the importer has read, so that none is dropped silently.

import type { WorkerSpecInput } from "../../shared/model/worker-spec.ts";

export type Fields = Readonly<Record<string, unknown>>;
export type Variables = Readonly<Record<string, string>>;

export interface AllVariables {
  readonly environment: Record<string, string>;
  readonly assignments: readonly string[];
}

/** A file to import, with the context that its importer may need. */
export interface Source {
  /** The absolute path of the file. */
  readonly path: string;
  readonly text: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The NAME of a pm2 `env_NAME` section, or a Compose profile. */
  readonly profile?: string | undefined;
  /** Whether to run Compose commands on the host instead of in containers. */
  readonly isOnHost?: boolean | undefined;
}

export interface Imported {
  readonly drafts: readonly Draft[];
  /** Notes about the file as a whole. */
  readonly notes: readonly string[];
}

/** An error that prevents a file, or one program in it, from being imported. */
export class ImportError extends Error {
  override readonly name = "ImportError";
  /** The file that the message already names, if any. */
  readonly path: string | undefined;

  constructor(message: string, path?: string) {
    super(message);
    this.path = path;
  }
}

/** Maps the text of each value to its position, such as "line 3 of FILE". */
export type Positions = Map<string, string>;

/** Calls `parse`, and adds the position to the message of any ImportError that it throws. */
export function atPosition<Value>(position: string | undefined, parse: () => Value): Value {
  try {
    return parse();
  } catch (error) {
    if (position && error instanceof ImportError) error.message += ` (${position})`;
    throw error;
  }
}

/**
 * Explanations for unsupported settings, by name pattern. The first match applies. A null
 * explanation marks a setting as irrelevant, so it is not reported.
 */
export type UnsupportedSettings = readonly (readonly [RegExp, string | null])[];

export const agentLogNote = "the agent stores the log; view it with `portal worker logs`";

type Spec = Omit<WorkerSpecInput, "name">;
type Signal = NonNullable<Spec["stop"]>["signal"];

export const variableName = /^[A-Za-z_]\w*$/;
const dayMs = 86_400_000;

export class Draft {
  readonly name: string;
  readonly notes: string[] = [];
  /** The specification, not yet validated. Undefined if the program was rejected. */
  spec: Spec | undefined;
  rejection: string | undefined;
  /** Whether the worker is created stopped, until the user runs `portal worker start`. */
  isStopped = false;
  /** Whether the job runs again before each update of the workers that depend on it. */
  isReleaseJob = false;
  /** Whether an invalid value is ignored with a note, as the original supervisor would. */
  ignoresInvalid = false;
  readonly #settings: Map<string, unknown>;
  readonly #used = new Set<string>();
  readonly #positions: Positions | undefined;

  constructor(name: string, settings: Fields, positions?: Positions) {
    this.#positions = positions;
    this.name = workerName(name);
    if (this.name !== name) this.notes.push(`renamed from ${JSON.stringify(name)}`);
    this.#settings = new Map(Object.entries(settings));
  }

  /**
   * Builds the specification with `make` and notes the unused settings. If `make` throws an
   * ImportError, records the rejection instead.
   */
  fill(unsupported: UnsupportedSettings, make: (draft: Draft) => Spec): this {
    try {
      this.spec = make(this);
      this.#noteUnused(unsupported);
    } catch (error) {
      if (!(error instanceof ImportError)) throw error;
      this.rejection = error.message;
    }
    return this;
  }

  /** Returns whether any of the settings is present, without marking it as used. */
  has(...names: readonly string[]): boolean {
    return names.some((name) => isPresent(this.#settings.get(name)));
  }

  /**
   * Returns the value of the first of these settings that is present, and marks them all as used.
   */
  take(...names: readonly string[]): unknown {
    for (const name of names) this.#used.add(name);
    return names.map((name) => this.#settings.get(name) ?? undefined).find(isPresent);
  }

  text(...names: readonly string[]): string | undefined {
    const value = this.take(...names);
    if (typeof value === "object") throw new ImportError(`${names[0]} must be a string`);
    return value === undefined || value === "" ? undefined : String(value);
  }

  /** Reads a setting and parses it. Throws an ImportError if `parse` returns undefined. */
  parsed<Value>(name: string, parse: (text: string) => Value | undefined): Value | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    const value = parse(text);
    if (value !== undefined) return value;
    const invalid = `the invalid value ${JSON.stringify(text)}`;
    if (!this.ignoresInvalid) throw new ImportError(`${name} has ${invalid}`);
    this.noteIgnored(name, `it has ${invalid}, so the default applies`);
    return undefined;
  }

  /** Parses the text of a setting, so that a syntax error names its line. */
  located<Value>(text: string, parse: (text: string) => Value): Value {
    return atPosition(this.#positions?.get(text), () => parse(text));
  }

  number(name: string): number | undefined {
    return this.parsed(name, (text) => (/^-?\d*\.?\d+$/.test(text) ? Number(text) : undefined));
  }

  boolean(name: string): boolean | undefined {
    return this.parsed(name, parseBoolean);
  }

  /** Reads a duration in whole milliseconds, capped at the specification's limit of one day. */
  duration(name: string, parse: (text: string) => number | undefined): number | undefined {
    const ms = this.parsed(name, parse);
    return ms === undefined ? undefined : Math.min(Math.round(ms), dayMs);
  }

  /** Returns the signal and timeout of the worker's `stop` field. */
  stop(signalSetting: string, timeoutMs: number | undefined) {
    const isKill = /^((SIG)?KILL|9)$/i.test(this.text(signalSetting) ?? "");
    return isKill ? { timeoutMs: 0 } : { signal: this.#signal(signalSetting), timeoutMs };
  }

  #signal(name: string): Signal {
    const text = this.text(name)?.toUpperCase().replace(/^SIG/, "");
    if (text === undefined) return undefined;
    const short = { 1: "HUP", 2: "INT", 3: "QUIT", 15: "TERM" }[text] ?? text;
    if (/^(TERM|INT|QUIT|HUP|USR[12])$/.test(short)) return `SIG${short}` as Signal;
    this.noteIgnored(name, `${text} is not supported, so SIGTERM is used`);
    return undefined;
  }

  /** Converts the values to strings. Variables with invalid names are dropped with a note. */
  variables(values: Fields): Record<string, string> {
    const taken = Object.entries(values).flatMap(([name, value]) => {
      if (value === undefined) return [];
      if (variableName.test(name)) return [[name, textOf(value)]];
      this.noteIgnored(
        `the variable ${JSON.stringify(name)}`,
        "names may contain only letters, digits and _",
      );
      return [];
    });
    return Object.fromEntries(taken);
  }

  /**
   * Like `variables`, but keeps names such as `log.level`, which a worker's `environment` cannot
   * hold because shells drop them. They are returned as NAME=value.
   */
  allVariables(values: Fields): AllVariables {
    const isOdd = (name: string) => !variableName.test(name) && /^[^=\0-][^=\0]*$/.test(name);
    const entries = Object.entries(values).filter(([, value]) => value !== undefined);
    return {
      environment: this.variables(Object.fromEntries(entries.filter(([name]) => !isOdd(name)))),
      assignments: entries.flatMap(([name, it]) => (isOdd(name) ? `${name}=${textOf(it)}` : [])),
    };
  }

  noteIgnored(what: string, why: string): void {
    this.notes.push(`ignored: ${what} (${why})`);
  }

  #noteUnused(unsupported: UnsupportedSettings): void {
    const byReason = new Map<string, string[]>();
    for (const [name, value] of this.#settings) {
      if (this.#used.has(name) || !isPresent(value) || value === false) continue;
      const [, why = "Portal has no equivalent"] = unsupported.find(([it]) => it.test(name)) ?? [];
      if (why !== null) byReason.set(why, [...(byReason.get(why) ?? []), name]);
    }
    for (const [why, names] of byReason) this.noteIgnored(names.join(", "), why);
  }
}

/**
 * Returns restart limits that approximate those of pm2 and supervisord. They count only failures
 * shortly after a start, whereas Portal counts every failure within a window. The window is just
 * long enough for `attempts` quick failures, so a program that exits only occasionally is always
 * restarted.
 */
export function restartLimits(attempts: number, upMs: number, maxDelayMs: number) {
  const windowMs = Math.min(Math.ceil((attempts + 1) * (upMs + maxDelayMs * 1.25)), dayMs);
  return { attempts: Math.min(attempts, 1_000_000), windowMs, maxDelayMs };
}

export function parseBoolean(text: string): boolean | undefined {
  if (/^(true|yes|on|1)$/i.test(text)) return true;
  return /^(false|no|off|0)$/i.test(text) ? false : undefined;
}

/** Parses a size. All supported formats use binary units, so "1MB" is 1,048,576 bytes. */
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

export function listOf(value: unknown): readonly unknown[] {
  return isPresent(value) ? [value].flat() : [];
}

function textOf(value: unknown): string {
  return typeof value === "object" ? JSON.stringify(value) : String(value);
}

function isPresent(value: unknown): boolean {
  return value !== undefined && value !== null;
}
