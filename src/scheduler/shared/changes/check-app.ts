// Refuses the changes that an app's processes could not follow, or by which they would silently
// lose something. spec-of-request.ts has already checked the specification by itself.

import { ControlError } from "../model/control-error.ts";
import { keys, prefixes } from "../model/keys.ts";
import { isApp, processNameOf, processSpecs } from "../model/processes.ts";
import {
  agentRecordSchema,
  deploymentRecordSchema,
  type WorkerRecord,
  workerRecordSchema,
} from "../model/records.ts";
import { hasRequestSettings, hasRules, requestSettingsFeature } from "../model/site.ts";
import { needsGeneration } from "../model/spec-changes.ts";
import { variableFields } from "../model/spec-edits.ts";
import { describeExcess, type WorkerSpec } from "../model/worker-spec.ts";
import { recordsUnder } from "../store/record.ts";
import type { Store } from "../store/store.ts";

/** Throws a ControlError if the change alters a specification that only the planner may write. */
export function requireOwnSpec(spec: WorkerSpec, before: WorkerSpec | undefined): void {
  if (before?.partOf && needsGeneration(spec, before)) throw belongsToApp("change", before);
  if (spec.partOf === before?.partOf) return;
  throw new ControlError(
    "invalid",
    `Cannot set \`partOf\` in "${spec.name}": the planner sets it`,
    {
      hint: `list the process under \`processes\` of ${spec.partOf}, or remove the field`,
    },
  );
}

export function belongsToApp(action: string, spec: WorkerSpec): ControlError {
  const { name, partOf: app } = spec;
  const text = `Cannot ${action} "${name}": it is a process of the app ${app}, and has that app's code, secrets and settings`;
  return new ControlError("conflict", text, {
    hint: `edit \`processes.${processNameOf(spec)}\` in the app's file and deploy it, or use \`portal secrets\` or \`portal rollback\` with --app ${app}; the process itself can be scaled, stopped and restarted`,
  });
}

/**
 * Returns `before` if its instances can keep running, because only `processes` has changed. A
 * generation that has not succeeded is replaced, so that the new one notices its failures.
 */
export async function keptBy(store: Store, spec: WorkerSpec, before: WorkerRecord) {
  if (needsGeneration({ ...spec, processes: before.spec.processes }, before.spec)) return undefined;
  const { entries } = await store.readKeys([keys.deployment(spec.name)]);
  const [deployment] = recordsUnder(entries, "", deploymentRecordSchema);
  return deployment?.goodGeneration === before.generation ? before : undefined;
}

/** Throws a ControlError if the planner could not safely give the app's processes `spec`. */
export async function checkProcesses(
  store: Store,
  spec: WorkerSpec,
  before: WorkerSpec | undefined,
): Promise<void> {
  const refuse = (why: string, hint: string) =>
    new ControlError("conflict", `Cannot change "${spec.name}": ${why}`, { hint });
  if (hasRules(spec.site)) await requireNewAgents(store, spec.name, "these `site` settings");
  if ([spec, ...processSpecs(spec)].some(({ site }) => hasRequestSettings(site))) {
    const what = "`responseTimeoutMs` and `streamRequests`";
    await requireNewAgents(store, spec.name, what, requestSettingsFeature);
  }
  if (spec.keepTypes && !before?.keepTypes)
    await requireNewAgents(store, spec.name, "the types of kept paths", "keepTypes");
  if (!isApp(spec)) {
    const names = Object.keys(before?.processes ?? {}).join(", ");
    if (names === "") return;
    const hint = "deploy the app with `portal deploy`, or write `processes: {}` to delete them";
    throw refuse(`the new specification omits \`processes\`, which has ${names}`, hint);
  }
  const added: WorkerSpec[] = [];
  for (const process of processSpecs(spec)) {
    const excess = describeExcess(Buffer.byteLength(JSON.stringify(process)), process.count);
    if (excess) throw refuse(`${process.name} would be too large`, excess);
    if (!Object.hasOwn(before?.processes ?? {}, processNameOf(process))) added.push(process);
  }
  if (before && isApp(before) && added.length === 0) return;
  await requireNewAgents(store, spec.name, "apps");
  const { entries } = await store.readKeys(added.map((one) => keys.worker(one.name)));
  for (const record of recordsUnder(entries, prefixes.workers, workerRecordSchema)) {
    const process = added.find(({ name }) => name === record.spec.name);
    const loss = process && describeLoss(record, process);
    if (loss) throw refuse(`the existing worker ${process.name} would lose ${loss[0]}`, loss[1]);
  }
}

/**
 * Throws a ControlError if a registered agent lacks the feature. Any agent can become
 * the planner, which would ignore the worker, and every agent serves every site.
 */
export async function requireNewAgents(
  store: Store,
  name: string,
  what: string,
  feature = "partOf",
): Promise<void> {
  const { entries } = await store.read([prefixes.agents]);
  const old = recordsUnder(entries, "", agentRecordSchema).find(
    ({ features }) => !features?.includes(feature),
  );
  if (!old) return;
  const text = `Cannot change "${name}": agent ${old.name} runs Portal ${old.version}, which does not support ${what}`;
  throw new ControlError("conflict", text, { hint: "upgrade all agents and Transfers first" });
}

/** Names what a worker would lose if its app took it over, and the remedy. */
function describeLoss({ spec }: WorkerRecord, process: WorkerSpec): [string, string] | undefined {
  if (spec.partOf) return undefined;
  const { name } = spec;
  const lost = Object.keys(spec.secrets).filter(
    (variable) => !variableFields.some((field) => Object.hasOwn(process[field], variable)),
  );
  if (lost.length > 0) {
    const remedy = `give them to the app with \`portal secrets set\`, or delete ${name} first`;
    return [`its secrets ${lost.join(", ")}`, remedy];
  }
  if (!spec.keep?.length || (spec.dataOf ?? name) === process.dataOf) return undefined;
  const remedy = `copy the files into the app's kept data (\`portal worker data list\` shows where both are), and then delete ${name}`;
  return [`its kept data in ${spec.keep.join(", ")}`, remedy];
}
