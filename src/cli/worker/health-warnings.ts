// Finds the settings with which a broken service can pass for a successful deploy.

import { portNames, probeVariables, trafficPort } from "../../scheduler/shared/model/ports.ts";
import { isApp } from "../../scheduler/shared/model/processes.ts";
import type { WorkerSpec } from "../../scheduler/shared/model/worker-spec.ts";

/**
 * Returns one warning for each weakness. Each names the flag or setting that removes it. The
 * weaknesses that `previous` already had are repeated only for new code.
 */
export function healthWarnings(spec: WorkerSpec, previous?: WorkerSpec): string[] {
  if (spec.kind !== "service" || spec.schedule) return [];
  const isSameCode = previous && previous.artifact?.sha256 === spec.artifact?.sha256;
  const known = isSameCode ? healthWarnings(previous) : [];
  return [checkWarning(spec), ...(spec.artifact ? [windowWarning(spec), siteWarning(spec)] : [])]
    .filter((warning) => warning !== undefined)
    .filter((warning) => !known.includes(warning));
}

function checkWarning(spec: WorkerSpec): string | undefined {
  const { name, checks, update } = spec;
  // The agent gives a site an HTTP check.
  if (spec.site && !checks.ready) return undefined;
  const probe = (checks.ready ?? checks.start)?.probe;
  if (probe && ("command" in probe || "message" in probe)) return undefined;
  const needsOwnAddress = update.order === "start-first" || portNames(spec).length > 0;
  const strict = isApp(spec)
    ? "`checks: { ready: { probe: { http: PATH, status: 200 } } }` in its process"
    : undefined;
  if (probe && needsOwnAddress && probeVariables(probe).length === 0) {
    return `${name} is checked at a fixed address, where an old instance or another program may answer. Use ${isApp(spec) ? "`check: PATH`" : "--check PATH"} to check each instance's own port.`;
  }
  if ((!probe || "tcp" in probe) && trafficPort(spec) !== undefined) {
    return `${name} counts as healthy once its port is open, even if every request fails. For HTTP, add ${strict ?? "--check PATH --check-status 200"}.`;
  }
  if (probe && "http" in probe && probe.status === undefined && !spec.site?.domains) {
    return `the check of ${name} also passes on a redirect, such as one to HTTPS. Use ${strict ?? "--check PATH with --check-status 200"}.`;
  }
  return undefined;
}

function siteWarning(spec: WorkerSpec): string | undefined {
  const { name, count, expose, site, checks } = spec;
  const mayBeHttp = !checks.ready || "http" in checks.ready.probe;
  if (!expose || site || count < 2 || !mayBeHttp) return undefined;
  return `a client of ${name} may reach several instances and versions. For HTTP, add ${isApp(spec) ? "`domains`" : "--site or --domain NAME"}.`;
}

function windowWarning(spec: WorkerSpec): string | undefined {
  const { name, update } = spec;
  if (!update.rollBack || update.rollBackWindowMs !== undefined) return undefined;
  const setting = isApp(spec)
    ? "`update: { rollBackWindowMs: 600000 }` to its process, or 0"
    : "--roll-back-window 10m, or 0s";
  return `${name} is not rolled back if it starts crashing after a deploy. Add ${setting} to accept that.`;
}
