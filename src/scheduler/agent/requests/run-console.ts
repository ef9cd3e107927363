// Runs the command of one console. Like a build, it is a local job without an order, which gives it
// the user, limits and process tracking of any instance. It has no log and is never adopted.

import { constants } from "node:os";
import type { Readable } from "node:stream";
import { z } from "zod";
import { AutoResetEvent } from "../../../base/async/wakeup.ts";
import { tryParseJson } from "../../../base/encoding/try-parse-json.ts";
import { errorText } from "../../../base/error-text.ts";
import {
  type Attachment,
  attachedCommand,
  hangupGraceMs,
  hasPseudoTerminals,
  prepareAttachment,
} from "../../../io/process/attachment.ts";
import { check } from "../../shared/model/check.ts";
import { commandJob } from "../../shared/model/commands.ts";
import type { ConsoleRequest } from "../../shared/model/console.ts";
import { keys } from "../../shared/model/keys.ts";
import {
  type OrderRecord,
  revisionRecordSchema,
  workerRecordSchema,
} from "../../shared/model/records.ts";
import type { ConsoleChannel } from "../../shared/protocols/console-channel.ts";
import { parseKnownPart } from "../../shared/store/record.ts";
import type { StoreDependencies } from "../../shared/store/store.ts";
import type { AssignmentDependencies } from "../assignment/assignment.ts";
import { type AssignmentsOptions, withUser } from "../assignment/assignments.ts";
import { type BuildDependencies, buildRelease, runJob } from "../assignment/build-release.ts";
import { EnvironmentError, resolveVariables } from "../assignment/environment.ts";
import { requireIsolation } from "../assignment/require-isolation.ts";
import { SlotRelease } from "../assignment/slot-release.ts";
import type { InstanceOptions } from "../instance/types.ts";
import type { Releases } from "../releases/releases.ts";

export interface ConsoleOptions extends AssignmentsOptions {
  readonly request: ConsoleRequest;
  readonly slot: string;
}

export type ConsoleDependencies = StoreDependencies &
  BuildDependencies &
  Pick<AssignmentDependencies, "appUsers"> & { readonly releases: Pick<Releases, "open"> };

const cells = z.int().min(0).max(65_535);
const sizeSchema = z.object({ rows: cells, columns: cells });
const startSchema = z.object({
  /** An empty command starts a shell. */
  command: z.array(z.string()),
  /** The value of PORTAL_SLOT. */
  slot: z.string(),
  terminal: sizeSchema.extend({ name: z.string() }).optional(),
});
const defaultShell = ["/bin/sh", "-c", "command -v bash >/dev/null && exec bash; exec sh"];

/** Resolves when all of the command's processes are dead and the client has left. Never rejects. */
export async function runConsole(
  channel: ConsoleChannel,
  options: ConsoleOptions,
  dependencies: ConsoleDependencies,
): Promise<void> {
  try {
    await channel.send("exit", await runCommand(channel, options, dependencies));
  } catch (error) {
    const why = error instanceof EnvironmentError ? error.problem : errorText(error);
    await channel.send("failure", { message: `Cannot run the command: ${why}` });
  }
  // Closing first could reset the connection before the client has read the last frames.
  while (await channel.receive());
}

async function runCommand(
  channel: ConsoleChannel,
  options: ConsoleOptions,
  dependencies: ConsoleDependencies,
) {
  const { store, clock, folder, releases, appUsers } = dependencies;
  const first = await channel.receive();
  const start = check(startSchema, tryParseJson(String(first?.payload)), "The request");
  const order = await readOrder(options, dependencies);
  const { worker, slot, generation } = order;
  await appUsers?.prepare(order.spec.user as string);
  const changed = new AutoResetEvent(clock, channel.closed);
  // This keeps the release on disk until the command has exited, whatever is deployed.
  const release = new SlotRelease(order, releases, () => changed.set());
  using _ = { [Symbol.dispose]: () => release.close() };
  for (; ; await changed.wait()) {
    channel.closed.throwIfAborted();
    release.noteStopped();
    const { state, message } = release.require(order, buildRelease(order, dependencies));
    if (state === "ready" && !release.isPaused) break;
    if (state === "failed") throw new Error(message);
    if (state === "building") await channel.send("note", { text: message });
  }
  const installed = release.use(order);
  release.noteStarted();
  await release.prepareStart();
  const terminal = start.terminal && (await hasPseudoTerminals()) ? start.terminal : undefined;
  const command = start.command.length > 0 ? start.command : defaultShell;
  const spec = {
    ...commandJob(installed, {
      run: { shell: "true" },
      stop: { signal: "SIGHUP", timeoutMs: hangupGraceMs, wholeGroup: true },
    }),
    run: { command: attachedCommand(command, terminal) },
  };
  const environment = {
    ...(await resolveVariables({ spec, generation }, store)),
    ...(terminal && { TERM: terminal.name }),
    PORTAL_WORKER: worker,
    PORTAL_SLOT: start.slot,
    PORTAL_GENERATION: String(generation),
    PORTAL_AGENT: options.agent,
    PORTAL_ENDPOINTS: options.endpoints,
  };
  await channel.send("started", { hasTerminal: terminal !== undefined });
  const job = { worker, slot, generation, spec, environment, fencingToken: 0, restartsAsked: 0 };
  return await folder.useExclusively(worker, slot, (folder) =>
    runAttached(channel, { ...job, folder }, dependencies),
  );
}

/** Combines the requested generation with the worker's current secrets. */
async function readOrder(options: ConsoleOptions, { store }: StoreDependencies) {
  const { worker, generation, isolated } = options.request;
  const wanted = [keys.worker(worker), keys.revision(worker, generation)];
  const { entries } = await store.readKeys(wanted);
  const [current, earlier] = wanted.map((key) => entries.find((entry) => entry.key === key));
  const record = current && parseKnownPart(workerRecordSchema, current);
  const revision = earlier && parseKnownPart(revisionRecordSchema, earlier);
  const source = record?.generation === generation ? record : revision;
  if (!record || !source) throw new Error(`generation ${generation} of ${worker} does not exist`);
  const own = { kind: "job", secrets: record.spec.secrets } as const;
  const spec = { ...source.spec, ...own, ...(isolated && { isolated }) };
  const { slot } = options;
  const order: OrderRecord = { worker, slot, spec, generation, stop: false, restarts: 0 };
  // The secrets come from the current generation, and so does the command of a backup or a dump.
  const run = withUser(order, options);
  await requireIsolation({ spec: run.spec, generation: record.generation }, [], store);
  return run;
}

/** Resolves when the processes are dead and all of their output has been sent. */
async function runAttached(
  channel: ConsoleChannel,
  job: InstanceOptions,
  dependencies: ConsoleDependencies,
) {
  const kill = new AbortController();
  let attached: Attachment | undefined;
  let outputs: Promise<unknown> | undefined;
  using attachment = await prepareAttachment(job.folder, (streams) => {
    attached = streams;
    outputs = Promise.all([
      forwardOutput(streams.output, "output", channel),
      forwardOutput(streams.errors, "errors", channel),
    ]);
    forwardInput(channel, streams).catch((error) => channel.close(error));
  });
  const hangUp = () => {
    if (!attached) return kill.abort();
    const { output, errors } = attached;
    attached.hangUp();
    const giveUp = () => {
      kill.abort();
      // A process that has escaped to another user could hold them open.
      for (const stream of [output, errors]) stream.destroy();
    };
    dependencies.clock.setTimer(hangupGraceMs, giveUp, { unref: true });
  };
  channel.closed.throwIfAborted();
  channel.closed.addEventListener("abort", hangUp);
  const outcome = await runJob({ ...job, attachment }, kill.signal, dependencies);
  await outputs;
  channel.closed.removeEventListener("abort", hangUp);
  const { succeeded, exitCode, signal, message } = outcome ?? {};
  // A command that was stopped at its memory limit may still have exited with 0.
  if (succeeded || exitCode) return { exitCode };
  if (signal === undefined) throw new Error(message);
  const text = signal === "SIGINT" ? undefined : `The command ${message}.`;
  return { exitCode: 128 + constants.signals[signal as NodeJS.Signals], text };
}

/** After a hangup the output is discarded, so that the command can still print while it cleans up. */
async function forwardOutput(stream: Readable, kind: "output" | "errors", channel: ConsoleChannel) {
  try {
    for await (const bytes of stream) await channel.sendBytes(kind, bytes);
  } catch (error) {
    channel.close(error as Error);
  }
}

async function forwardInput(channel: ConsoleChannel, command: Attachment): Promise<void> {
  for (let frame = await channel.receive(); frame; frame = await channel.receive()) {
    const { kind, payload } = frame;
    if (kind === "input") await command.write(payload);
    if (kind === "end") command.endInput();
    if (kind === "resize") command.resize(sizeSchema.parse(JSON.parse(String(payload))));
  }
}
