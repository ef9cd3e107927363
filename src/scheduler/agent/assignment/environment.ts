// Builds the environment of an instance from the worker's variables, the values of the keys that it
// references, and the PORTAL_* variables. The values of secrets are passed nowhere else.
//
// Instances, builds, release commands and consoles all get their variables here, and checks and
// restarts reuse those of their instance. This is therefore where isolation is enforced.

import { errorText } from "../../../base/error-text.ts";
import { describeMs } from "../../shared/model/describe.ts";
import type { OrderRecord } from "../../shared/model/records.ts";
import { findValueProblem } from "../../shared/model/variable-value.ts";
import type { Entry, Store } from "../../shared/store/store.ts";
import { requireIsolation } from "./require-isolation.ts";

export interface EnvironmentOptions {
  readonly order: OrderRecord;
  readonly fencingToken: number;
  readonly agent: string;
  /** Store endpoints for the worker's own client. */
  readonly endpoints: string;
  /** Path of the Unix socket on which the agent listens for this instance. */
  readonly channel: string;
}

/**
 * Limits the values that one instance gets from keys. Many variables can name the same key, so a
 * small specification could otherwise exhaust the agent's memory. By default, Linux starts no
 * program with a larger environment.
 */
export const maxTotalBytes = 2 * 1024 * 1024;

const keysPerRead = 100;

/**
 * A key that the worker needs is missing, or its value cannot be used in a variable. The message
 * includes the remedy.
 */
export class EnvironmentError extends Error {
  override readonly name = "EnvironmentError";
  /** The cause alone, for callers that do not wait for the key. */
  readonly problem: string;

  constructor(message: string, problem: string) {
    super(message);
    this.problem = problem;
  }
}

/**
 * Returns the instance's variables. Rejects with an EnvironmentError, an IsolationError or the
 * store's error.
 */
export async function resolveEnvironment(
  options: EnvironmentOptions,
  store: Pick<Store, "read" | "readKeys" | "commit">,
): Promise<Record<string, string>> {
  const { order, fencingToken, agent, endpoints, channel } = options;
  return {
    ...(await resolveVariables(order, store)),
    PORTAL_WORKER: order.worker,
    PORTAL_SLOT: order.slot,
    PORTAL_GENERATION: String(order.generation),
    PORTAL_AGENT: agent,
    PORTAL_FENCING_TOKEN: String(fencingToken),
    PORTAL_ENDPOINTS: endpoints,
    PORTAL_CHANNEL: channel,
  };
}

/** Returns only the variables that the specification defines. Rejects like `resolveEnvironment`. */
export async function resolveVariables(
  { spec, generation }: Pick<OrderRecord, "spec" | "generation">,
  store: Pick<Store, "read" | "readKeys" | "commit">,
): Promise<Record<string, string>> {
  const fromKeys = { ...spec.configuration, ...spec.secrets };
  const values = await readKeys(Object.values(fromKeys), store);
  await requireIsolation({ spec, generation }, [...values.values()], store);
  const resolved: Record<string, string> = {};
  let totalBytes = 0;
  for (const [variable, key] of Object.entries(fromKeys)) {
    resolved[variable] = toText(variable, key, values.get(key)?.value);
    totalBytes += values.get(key)?.value.length ?? 0;
    if (totalBytes <= maxTotalBytes) continue;
    const problem = `its secrets and configuration exceed ${maxTotalBytes} bytes in total`;
    throw new EnvironmentError(`Cannot start: ${problem}. Keep large values in files`, problem);
  }
  return { ...spec.environment, ...resolved };
}

function toText(variable: string, key: string, value: Uint8Array | undefined): string {
  if (value === undefined) {
    const hint = `Create it with \`portal put ${key} VALUE\`, and the worker will start`;
    throw new EnvironmentError(
      `Waiting for the key ${key}, which provides the variable ${variable}. ${hint}`,
      `the key ${key}, which provides the variable ${variable}, does not exist`,
    );
  }
  const problem = findValueProblem(value);
  if (problem !== undefined) {
    throw new EnvironmentError(
      `Cannot use the key ${key} for the variable ${variable}: its value ${problem}. Store a different value`,
      `the value of the key ${key}, which provides the variable ${variable}, ${problem}`,
    );
  }
  return Buffer.from(value).toString("utf8");
}

async function readKeys(
  keys: readonly string[],
  store: Pick<Store, "readKeys">,
): Promise<ReadonlyMap<string, Entry>> {
  const wanted = [...new Set(keys)];
  const values = new Map<string, Entry>();
  for (let from = 0; from < wanted.length; from += keysPerRead) {
    const { entries } = await store.readKeys(wanted.slice(from, from + keysPerRead));
    for (const entry of entries) values.set(entry.key, entry);
  }
  return values;
}

/**
 * Limits how long a job waits for its environment, such as a secret whose key is missing. The limit
 * of a run (instance/time-limit.ts) cannot do that, because it begins only with the first start.
 */
export class EnvironmentWait {
  #began: { readonly generation: number; readonly atMs: number } | undefined;

  /** Returns the job's final message once the failures have lasted for its whole time limit. */
  noteFailure(
    { generation, spec }: OrderRecord,
    error: unknown,
    nowMs: number,
  ): string | undefined {
    if (this.#began?.generation !== generation) this.#began = { generation, atMs: nowMs };
    const { timeLimitMs = Number.POSITIVE_INFINITY } = spec;
    if (nowMs - this.#began.atMs < timeLimitMs) return undefined;
    const why = error instanceof EnvironmentError ? error.problem : errorText(error);
    return `did not start within its time limit of ${describeMs(timeLimitMs)}: ${why}`;
  }

  end(): void {
    this.#began = undefined;
  }
}
