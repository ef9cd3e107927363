// Checks that the port settings of a specification agree with each other and with its probes.

import { placeholdersIn, portNames, portVariables, probeUrl } from "../model/ports.ts";
import type { Probe, RequestedSpec } from "../model/worker-spec.ts";
import type { InvalidField } from "./control-error.ts";

/** Returns the first invalid field, or undefined if there is none. */
export function findPortProblem(spec: RequestedSpec): InvalidField | undefined {
  const { expose, publish, kind } = spec;
  const names = portNames(spec);
  if (new Set(names).size < names.length) return { field: "ports", message: "repeats a name" };
  if (kind === "job" && (expose || publish)) {
    return { field: expose ? "expose" : "publish", message: "applies only to services" };
  }
  for (const [field, name] of [
    ["expose.to", expose?.to],
    ["publish.port", publish?.port],
  ] as const) {
    if (name === undefined || names.includes(name)) continue;
    return { field, message: `there is no port "${name}"; add it to \`ports\`` };
  }
  if (publish?.to.includes("grpc") && /^scheduler(?:$|\/|-)/.test(publish.name ?? spec.name)) {
    return { field: "publish.name", message: "would be inside the scheduler's own keys" };
  }
  return findVariableProblem(spec);
}

function findVariableProblem(spec: RequestedSpec): InvalidField | undefined {
  const assigned = portVariables(Object.fromEntries(portNames(spec).map((name) => [name, 0])));
  const known = new Set(["PORTAL_SLOT", ...Object.keys(assigned)]);
  for (const group of ["environment", "secrets", "configuration"] as const) {
    for (const name of Object.keys(spec[group])) {
      known.add(name);
      if (!Object.hasOwn(assigned, name)) continue;
      const message =
        "the agent assigns this variable, so remove it; clients connect to `expose.port` (--port)";
      return { field: `${group}.${name}`, message };
    }
  }
  for (const check of ["start", "ready", "live"] as const) {
    const probe = spec.checks[check]?.probe;
    const missing = probe && placeholdersIn(targetOf(probe)).find((name) => !known.has(name));
    if (missing === undefined) continue;
    const message = `needs the variable ${missing}; give the worker a port with \`ports\` (--assign-ports) or \`expose\` (--port)`;
    return { field: `checks.${check}.probe`, message };
  }
  return undefined;
}

function targetOf(probe: Probe): string {
  if ("http" in probe) return probeUrl(probe.http);
  if ("tcp" in probe) return probe.tcp;
  return "grpc" in probe ? probe.grpc : "";
}
