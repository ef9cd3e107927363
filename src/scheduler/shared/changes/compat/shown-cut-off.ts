// Programs for releases up to 0.4.0 expect `whenCutOff` in every specification that they read, as
// `stop` or `run-on`. The default of a web process is neither, and is shown as `run-on`. A program
// that writes such a specification back must not turn that default into a setting.
//
// A third value would fail the programs that validate responses. `stop` would promise an exclusion
// that does not hold, and a program could no longer ask for a real `stop` by editing what it read.

import { isRecord } from "../../../../base/encoding/try-parse-json.ts";
import { cutOffPolicy } from "../../model/cut-off-policy.ts";
import type { RequestedSpec } from "../../model/worker-spec.ts";
import type { Store } from "../../store/store.ts";
import { findWorker } from "../find-worker.ts";

/** Every shown specification has these fields, which a file written by hand rarely has together. */
const shownFields = [
  "configuration",
  "dependsOn",
  "priority",
  "resources",
  "placement",
  "checks",
  "restart",
  "stop",
  "update",
  "logs",
];

export function withShownCutOff<Spec extends RequestedSpec>(spec: Spec) {
  const byDefault = cutOffPolicy(spec) === "serve-on" ? "run-on" : "stop";
  return { ...spec, whenCutOff: spec.whenCutOff ?? byDefault } as const;
}

/**
 * Removes `run-on` from a copy of a shown specification, if the worker would show that value
 * without storing it. `sent` is the request before its defaults were filled in.
 */
export async function withoutShownCutOff(
  store: Store,
  requested: RequestedSpec,
  sent: unknown,
): Promise<RequestedSpec> {
  if (!isCopyWithRunOn(sent)) return requested;
  const { whenCutOff: _, ...others } = requested;
  const stored = (await findWorker(store, requested.name))?.record.spec;
  return hasShownRunOn(sent, stored ?? others) ? others : requested;
}

/** Whether the `run-on` in `sent` only repeats what `current` shows as its default. */
export function hasShownRunOn(sent: unknown, current: RequestedSpec): boolean {
  return isCopyWithRunOn(sent) && cutOffPolicy(current) === "serve-on";
}

function isCopyWithRunOn(sent: unknown): boolean {
  return isRecord(sent) && sent.whenCutOff === "run-on" && shownFields.every((it) => it in sent);
}
