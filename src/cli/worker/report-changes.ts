// Reports the result of a command that changes workers, as text or JSON, and waits for the change
// if requested.

import { InterruptedError, OperationError } from "../../base/operation-error.ts";
import type { DeployObserver } from "../../scheduler/commands/deploy/deploy.ts";
import { findLeftBehind } from "../../scheduler/commands/deploy/left-behind.ts";
import { findOldValues } from "../../scheduler/commands/deploy/old-values.ts";
import type { AwaitedChange } from "../../scheduler/commands/view/change-outcome.ts";
import { secretWarnings } from "../../scheduler/commands/view/visible-changes.ts";
import { workerView } from "../../scheduler/commands/view/worker-view.ts";
import { addressProblems, addressStates } from "../../scheduler/planner/plan/addresses.ts";
import { readClusterState } from "../../scheduler/planner/state/cluster-state.ts";
import type { Applied } from "../../scheduler/shared/changes/apply-workers.ts";
import type { Author, Changed } from "../../scheduler/shared/changes/worker-changes.ts";
import { newPathEventKind, unkeptEventKind } from "../../scheduler/shared/model/kept-data.ts";
import { prefixes } from "../../scheduler/shared/model/keys.ts";
import { eventRecordSchema } from "../../scheduler/shared/model/records.ts";
import { domainsOf } from "../../scheduler/shared/model/site.ts";
import { changedSecrets } from "../../scheduler/shared/model/spec-edits.ts";
import { recordsUnder } from "../../scheduler/shared/store/record.ts";
import type { CommandRun } from "../context/command-run.ts";
import { spellQuotedCommands } from "../context/tool-name.ts";
import { CommandOutput } from "./command-output.ts";
import { healthWarnings } from "./health-warnings.ts";
import { waitForChanges } from "./wait-for-changes.ts";

export interface WaitFlags {
  /**
   * Whether to wait for the outcome. By default, the command waits if it prints text to a terminal.
   */
  readonly wait?: boolean;
  readonly waitTimeout?: number;
  /** Whether to print the output of the build and release commands. */
  readonly showsOutput?: boolean;
}

/**
 * Reports each change with its text, such as "created", and then waits for all of them if
 * requested.
 */
export async function reportChanges(
  run: CommandRun,
  author: Author,
  changes: readonly (readonly [changed: Changed, done: string])[],
  flags: WaitFlags,
): Promise<void> {
  for (const [changed, done] of changes) await announce(run, changed, done);
  const all = changes.map(([changed]) => changed);
  for (const changed of all) await noteOldValues(run, author, changed);
  await waitIfRequested(run, author, all, flags);
  await printViews(run, author, all);
}

/** Returns the observer that prints a deploy's progress, and waits for it if requested. */
export function printingObserver(
  run: CommandRun,
  author: Author,
  flags: WaitFlags,
): DeployObserver {
  return {
    note: (line) => run.cli.note(spellQuotedCommands(line, run.cli.name)),
    onCommit: (changed, summary) =>
      announce(run, changed, spellQuotedCommands(summary, run.cli.name)),
    onRollback: ({ record }, summary) => run.printText(`${record.spec.name}: ${summary}`),
    wait: (changed) => waitIfRequested(run, author, [changed], flags),
  };
}

/** Warns of the related workers that lack the change's code, or its values of changed or `given` secrets. */
export async function noteLeftBehind(
  { cli }: CommandRun,
  { store }: Author,
  { record: { spec }, previous }: Changed,
  given: readonly string[] = [],
): Promise<void> {
  const before = previous?.spec ?? spec;
  const code = before.artifact?.sha256 !== spec.artifact?.sha256;
  const secrets = [...new Set([...given, ...changedSecrets(before, spec)])];
  for (const line of await findLeftBehind(store, spec, { code, secrets }))
    cli.note(spellQuotedCommands(line, cli.name));
}

/** Names the build and the other parts of the worker that have not received a changed value. */
export async function noteOldValues({ cli }: CommandRun, { store }: Author, changed: Changed) {
  for (const line of await findOldValues(store, changed))
    cli.note(spellQuotedCommands(line, cli.name));
}

/** Warns of the secrets that applying a file has removed or replaced. */
export function noteChangedSecrets({ cli }: CommandRun, applied: readonly Applied[]): void {
  for (const { previous, record } of applied) {
    for (const warning of previous ? secretWarnings(previous.spec, record.spec, "file") : [])
      cli.note(warning);
  }
}

async function announce(run: CommandRun, { record, previous, isNew }: Changed, done: string) {
  for (const warning of isNew ? healthWarnings(record.spec, previous?.spec) : [])
    run.cli.note(`Warning: ${warning}`);
  await run.printText(`${record.spec.name}: ${done}`);
}

/** Prints the changed workers if the output is JSON. */
export async function printViews(run: CommandRun, { store }: Author, changes: readonly Changed[]) {
  if (!run.isJson) return;
  const cluster = await readClusterState(store);
  for (const { record } of changes) {
    await run.printJson(workerView(cluster, record.spec.name, Date.now()));
  }
}

export async function waitIfRequested(
  run: CommandRun,
  { store }: Author,
  changes: readonly AwaitedChange[],
  flags: WaitFlags,
): Promise<void> {
  if (!shouldWait(run, flags)) return;
  const print = (line: string) => void run.printText(spellQuotedCommands(line, run.cli.name));
  using output = flags.showsOutput ? new CommandOutput(store, print) : undefined;
  await waitForChanges(store, changes, { print, output, timeoutMs: flags.waitTimeout }).catch(
    async (error: unknown) => {
      // A kept path of the wrong type may be the cause.
      if (error instanceof OperationError && !(error instanceof InterruptedError))
        await printDataEvents(run, store, changes, [newPathEventKind]);
      throw error;
    },
  );
  await printUrls(run, store, changes);
  await printDataEvents(run, store, changes, [newPathEventKind, unkeptEventKind]);
}

/** Prints the URLs of the changed sites, and warns of problems such as a missing certificate. */
async function printUrls(
  run: CommandRun,
  store: Author["store"],
  changes: readonly AwaitedChange[],
): Promise<void> {
  const specs = changes.flatMap((it) =>
    "record" in it && it.record.spec.site && !it.record.stopped ? [it.record.spec] : [],
  );
  if (specs.length === 0) return;
  const cluster = await readClusterState(store);
  for (const { name, site } of specs) {
    const states = addressStates(cluster, name);
    for (const { address } of domainsOf(site)) {
      const url = states.find((one) => one.address === address && one.url)?.url;
      if (url) await run.printText(`${name}: ${url}`);
      else run.cli.note(`Warning: no agent serves ${address} yet`);
    }
    const worker = cluster.workers.get(name);
    for (const problem of worker ? addressProblems(cluster, worker) : [])
      run.cli.note(`Warning: ${problem}`);
  }
}

/** Prints the agents' notes about new kept paths, or their warnings about data in replaced releases. */
async function printDataEvents(
  run: CommandRun,
  store: Author["store"],
  changes: readonly AwaitedChange[],
  kinds: readonly string[],
): Promise<void> {
  const deployed = changes.flatMap((it) => ("record" in it && it.record.spec.artifact ? [it] : []));
  if (deployed.length === 0) return;
  // The outcome of the changes is the same if this user may not read events.
  const { entries } = await store.read([prefixes.events]).catch(() => ({ entries: [] }));
  for (const { record, revision } of deployed) {
    const recent = entries.filter(({ createRevision }) => createRevision > revision);
    const messages = recordsUnder(recent, prefixes.events, eventRecordSchema)
      .filter(({ kind, worker }) => kinds.includes(kind) && worker === record.spec.name)
      .map(({ kind, message }) => (kind === unkeptEventKind ? `Warning: ${message}` : message));
    for (const message of new Set(messages)) run.cli.note(message);
  }
}

export function shouldWait(run: CommandRun, { wait }: WaitFlags): boolean {
  return wait ?? (Boolean(run.cli.io.stdout.isTTY) && !run.isJson);
}

export function appliedText({ isNew, existed }: Applied): string {
  if (!isNew) return "unchanged";
  return existed ? "changed" : "created";
}
