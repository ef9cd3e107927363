// Decides which secrets an automatic rollback keeps.
//
// A user may have replaced a secret because it had leaked, so a rollback must not restore the old
// value merely because some code has failed. An app therefore keeps all of its secrets. Any other
// worker keeps those that were set apart from a deploy, for example while that deploy was rolling.
//
// A kept secret may itself be the fault. A rollback that keeps one is therefore rolled back in turn
// if it fails. Only the secrets differ by then, so that second rollback restores them and is final.

import { isApp } from "../../shared/model/processes.ts";
import type { WorkerRecord } from "../../shared/model/records.ts";
import { needsGeneration } from "../../shared/model/spec-changes.ts";
import { withSecretsOf } from "../../shared/model/spec-edits.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";

/** Returns the specification that replaces the failed one. `good` is the last that succeeded. */
export function rollbackSpec(failed: WorkerRecord, good: WorkerSpec): WorkerSpec {
  const { spec, separateSecrets = [] } = failed;
  const earlier = { ...good, count: spec.count };
  if (!isApp(spec) && spec.artifact?.sha256 === good.artifact?.sha256) return earlier;
  const kept = withSecretsOf(spec, earlier, isApp(spec) ? undefined : separateSecrets);
  return needsGeneration(kept, spec) ? kept : earlier;
}
