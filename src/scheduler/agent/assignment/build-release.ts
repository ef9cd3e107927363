// Runs a worker's build command in an unpacked release. The build is a local job in the slot "build",
// which gives it the user, log and process tracking of any instance. It has no order and is
// never adopted: a starting agent kills it, and the release is then unpacked and built again.

import { join } from "node:path";
import { withResolvers } from "../../../base/async/with-resolvers.ts";
import { platform } from "../../../io/platform/platform.ts";
import { delay } from "../../../io/time/delay.ts";
import { buildFailure, commandJob } from "../../shared/model/commands.ts";
import { buildSlot as slot } from "../../shared/model/names.ts";
import type { OrderRecord } from "../../shared/model/records.ts";
import type { StoreDependencies } from "../../shared/store/store.ts";
import type { AgentDirectory } from "../directory/agent-directory.ts";
import type { CreateInstance, InstanceOptions, InstanceOutcome } from "../instance/types.ts";
import type { BuildStep } from "../releases/releases.ts";
import type { CheckRuntimes } from "./check-runtimes.ts";
import { EnvironmentError, resolveVariables } from "./environment.ts";
import type { LogTails } from "./log-tails.ts";
import { IsolationError } from "./require-isolation.ts";

export interface BuildDependencies extends StoreDependencies<"read" | "readKeys" | "commit"> {
  readonly folder: AgentDirectory;
  readonly createInstance: CreateInstance;
  readonly tails: LogTails;
  readonly checkRuntimes?: CheckRuntimes | undefined;
}

const defaultTimeoutMs = 1_800_000;
const readRetryMs = 2_000;
const maxReadAttempts = 30;

/** Returns the step that builds the order's release, or undefined if it has no build command. */
export function buildRelease(
  { worker, generation, spec: own }: OrderRecord,
  dependencies: BuildDependencies,
): BuildStep | undefined {
  const { buildCommand, buildTimeoutMs = defaultTimeoutMs } = own;
  if (buildCommand === undefined) return undefined;
  return async (path, signal) => {
    const spec = commandJob(own, {
      run: { shell: buildCommand },
      directory: join(path, own.directory ?? ""),
      timeLimitMs: buildTimeoutMs,
      whenCutOff: "run-on",
    });
    const variables = await readVariables({ spec, generation }, signal, dependencies);
    const environment = { ...variables, PORTAL_WORKER: worker };
    const job = { worker, slot, generation, spec, environment, fencingToken: 0, restartsAsked: 0 };
    await dependencies.folder.useExclusively(worker, slot, async (folder) => {
      const code = { release: path, directory: own.directory };
      const mismatches = (await dependencies.checkRuntimes?.({ ...job, folder }, code)) ?? [];
      const outcome = await runJob({ ...job, folder }, signal, dependencies);
      if (outcome?.succeeded) return;
      const why = [outcome?.message ?? "cancelled", ...mismatches].join(". ");
      throw new BuildError(why, outcome?.lastLines);
    });
    // The release must not be marked as complete while a power failure could still lose its files.
    const { syncFileSystem } = await import("../../../io/archive/unpack-archive.ts");
    if (platform.hasFileSystemSync) await syncFileSystem(path);
  };
}

export class BuildError extends Error {
  override readonly name = "BuildError";
  readonly lastLines: string[] | undefined;

  constructor(why: string, lastLines?: string[]) {
    super(`${buildFailure}: ${why}`);
    this.lastLines = lastLines;
  }
}

/** Retries, so that an election in the store does not fail a deploy. */
async function readVariables(
  job: Pick<OrderRecord, "spec" | "generation">,
  signal: AbortSignal,
  { store, clock }: BuildDependencies,
): Promise<Record<string, string>> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await resolveVariables(job, store);
    } catch (error) {
      if (error instanceof EnvironmentError) throw new BuildError(error.problem);
      if (error instanceof IsolationError || signal.aborted || attempt === maxReadAttempts)
        throw error;
      await delay(clock, readRetryMs);
    }
  }
}

/** Resolves when all of the job's processes are dead. A cancelled job has no outcome. */
export async function runJob(
  options: InstanceOptions,
  signal: AbortSignal,
  { createInstance, tails, log }: BuildDependencies,
): Promise<InstanceOutcome | undefined> {
  if (signal.aborted) return undefined;
  const hasLog = options.attachment === undefined;
  const instance = createInstance(options, {
    detached: new AbortController().signal,
    // After a hangup, the shell that holds a console's input stays until it is killed.
    warn: (message, kind) =>
      (hasLog || kind !== "killed") && log.warn(`${options.worker}/${options.slot}: ${message}`),
    mayBegin: () => !signal.aborted,
    changed: () => {},
    send: () => {},
  });
  const cancelled = withResolvers<undefined>();
  signal.addEventListener("abort", () => cancelled.resolve(undefined));
  if (hasLog) tails.follow(options, instance);
  instance.start();
  const outcome = await Promise.race([instance.ended, cancelled.promise]);
  await instance.stop(0);
  if (!hasLog) return outcome;
  await tails.finish(options, instance, outcome?.succeeded === false ? "unwell" : "well");
  await tails.flush();
  return outcome;
}
