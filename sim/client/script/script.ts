// Draws and runs scripts, which are random programs of one client on a store without faults. Such
// a program has exactly one right outcome, whether its calls are awaited or pipelined, and whether
// its client is warm or cold.

import { inspect, isDeepStrictEqual } from "node:util";
import type { Random } from "../../../src/base/random.ts";
import type { Client, KeyValue, PortalError } from "../../../src/client/index.ts";
import { adapterSteps } from "./adapter-steps.ts";
import { concurrentSteps } from "./concurrent-steps.ts";
import { kvReads, kvWrites } from "./kv-steps.ts";
import { recipeSteps } from "./recipe-steps.ts";
import { type Library, Model, type Step } from "./step.ts";
import { typedSteps } from "./typed-steps.ts";

/** The steps of each batch start together. The last step reads the final contents. */
export type Script = readonly (readonly Step[])[];

const readContents: Step = {
  text: "the final contents",
  run: async (client) => (await client.getAll({ prefix: "" })).kvs,
  apply: (model) => model.list(""),
};

const kvSteps = [...kvWrites, ...kvReads];

/** The families of steps that need no adapter. A batch draws its steps from one family. */
export const clientFamilies = [kvWrites, kvSteps, kvSteps, typedSteps, typedSteps, recipeSteps];

export function drawScript(
  random: Random,
  batches: number,
  all = [...clientFamilies, ...adapterSteps],
): Script {
  const families = random.shuffle([...all]).slice(0, 3);
  const script = Array.from({ length: batches }, (_, at) => {
    const family = random.pick(families);
    // Bursts have no reads, because a read among more than eight writes may see a later one.
    const length = random.between(1, family === kvWrites ? 20 : 8);
    const batch: Step[] = [];
    while (batch.length < length && !batch.at(-1)?.mustBeAwaited)
      batch.push(random.pick(family)(random, `v${at}.${batch.length}`));
    return batch;
  });
  return [...script, [readContents]];
}

/** Draws a script whose async functions read. They also sleep, so the script needs real time. */
export function drawConcurrentScript(random: Random, batches: number): Script {
  const script = Array.from({ length: batches }, (_, at) =>
    Array.from({ length: random.between(2, 24) }, (_, nth) =>
      random.pick(concurrentSteps)(random, `v${at}.${nth}`),
    ),
  );
  return [...script, [readContents]];
}

/** Returns the same script without pipelining. */
export function awaitingEach(script: Script): Script {
  return script.flat().map((step) => [step]);
}

/**
 * Empties the client's namespace, runs the script, and returns each step's result or error as plain
 * data. `nextClient` is called for each batch.
 */
export async function runScript(
  script: Script,
  library: Library,
  nextClient: () => Client,
): Promise<unknown[]> {
  const { revision } = await nextClient().delete({ prefix: "" }, { timeoutMs: 300_000 });
  const outcomes: unknown[] = [];
  for (const batch of script) {
    const client = nextClient();
    const calls = batch.map(async (step) => step.run(client, library));
    outcomes.push(...(await Promise.all(calls.map((call) => call.catch((error) => error)))));
  }
  return outcomes.map((outcome) => toPlain(outcome, revision));
}

/** Describes the first outcome that contradicts the model, or returns undefined. */
export function findMismatch(script: Script, outcomes: readonly unknown[]): string | undefined {
  const model = new Model();
  for (const [at, step] of script.flat().entries()) {
    const expected = step.apply(model);
    if (includes(outcomes[at], expected)) continue;
    const batch = script.find((steps) => steps.includes(step))?.map(({ text }) => text);
    const [got, wanted] = [outcomes[at], expected].map((one) =>
      inspect(one, { depth: 6, breakLength: Infinity, compact: true }),
    );
    return `step ${at}, ${step.text}, gave ${got} instead of ${wanted}, in the batch ${batch?.join("; ")}`;
  }
  return undefined;
}

function includes(actual: unknown, expected: unknown): boolean {
  if (!isObject(actual) || !isObject(expected)) return isDeepStrictEqual(actual, expected);
  if (actual.length !== expected.length || "error" in actual !== "error" in expected) return false;
  return Object.entries(expected).every(([name, part]) => includes(actual[name], part));
}

/** Makes the results of different runs comparable. Revisions count from `base`, and times are masked. */
function toPlain(value: unknown, base: number): unknown {
  if (value instanceof Error) {
    const { name, reason, code, notExecuted, message } = value as PortalError;
    return { error: reason ?? message, name, code, notExecuted, message };
  }
  if (Array.isArray(value)) return value.map((item) => toPlain(item, base));
  if (!isObject(value)) return value;
  const fields = "keyText" in value ? pairFields(value as unknown as KeyValue) : value;
  return Object.fromEntries(
    Object.entries(fields).map(([name, part]) => [
      name,
      /revision$/i.test(name) && part ? Number(part) - base : toPlain(part, base),
    ]),
  );
}

function pairFields({ keyText, text, lease, version, createRevision, modRevision }: KeyValue) {
  return {
    key: keyText,
    text: text.replace(/^\d{13} /, "TIME "),
    isLeased: lease !== 0n,
    version,
    createRevision,
    modRevision,
  };
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null;
}
