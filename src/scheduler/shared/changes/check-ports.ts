// Checks that the port settings of a specification agree with each other, with its probes and with
// the other workers.

import { domainToASCII, domainToUnicode } from "node:url";
import { isDeepStrictEqual } from "node:util";
import { isWildcardHost } from "../../../base/text/address.ts";
import { ControlError, type InvalidField } from "../model/control-error.ts";
import { addedDomains, findTakenDomain } from "../model/domain-owners.ts";
import { prefixes } from "../model/keys.ts";
import {
  loopback,
  type PortFields,
  portNames,
  portVariables,
  probeVariables,
} from "../model/ports.ts";
import { isApp, processSpecs } from "../model/processes.ts";
import { type WorkerRecord, workerRecordSchema } from "../model/records.ts";
import { domainsOf, idleRun } from "../model/site.ts";
import type { RequestedSpec } from "../model/worker-spec.ts";
import { recordsUnder } from "../store/record.ts";
import type { Store } from "../store/store.ts";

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
  return findSiteProblem(spec) ?? findVariableProblem(spec);
}

function findSiteProblem(spec: RequestedSpec): InvalidField | undefined {
  const { site, expose, kind, artifact, run } = spec;
  if (!site) return undefined;
  if (kind === "job") return { field: "site", message: "applies only to services" };
  const hosts = domainsOf(site).map(({ host }) => host);
  if (new Set(hosts).size < hosts.length)
    return { field: "site.domains", message: "repeats a name" };
  // Caddy would reject its whole configuration because of such a name.
  const invalid = hosts.find((host) => {
    // Depending on its version, Node decodes an invalid name to nothing or leaves it unchanged.
    const decoded = domainToUnicode(host);
    return /(?:^|\.)xn--/.test(decoded) || domainToASCII(decoded) !== host;
  });
  if (invalid) return { field: "site.domains", message: `${invalid} is not valid Punycode` };
  const needsCaddy = (["redirects", "compress", "static"] as const).find((field) => site[field]);
  const isOnlyStatic = site.static?.["/"] !== undefined;
  for (const [applies, field, message] of [
    [needsCaddy && !site.domains?.length, needsCaddy, "needs a domain, because Caddy provides it"],
    [site.static && expose, "static", "cannot be served on a port; remove `expose` (--port)"],
    [site.static && !artifact, "static", "applies only to deployed code"],
    [site.fallback && !site.static, "fallback", "needs `static`"],
    [isOnlyStatic && !isDeepStrictEqual(run, idleRun), "static", "leaves no path to the process"],
  ] as const)
    if (applies) return { field: `site.${field}`, message };
  if (hosts.length > 0 || expose) return undefined;
  return { field: "site", message: "needs `site.domains` (--domain) or `expose` (--port)" };
}

/**
 * Throws a ControlError if the change gives the worker or one of its processes another worker's
 * stable address or domain. Concurrent changes can both pass. The agents then report the conflict.
 */
export async function checkAddressIsFree(
  store: Pick<Store, "read">,
  record: WorkerRecord,
  before?: WorkerRecord,
): Promise<void> {
  const domains = addedDomains(record.spec, before?.spec);
  const held = before ? portsOf(before) : [];
  const ports = portsOf(record).filter((port) => !held.some((one) => isDeepStrictEqual(one, port)));
  if (domains.length + ports.length === 0) return;
  const { entries } = await store.read([prefixes.workers]);
  const records = recordsUnder(entries, "", workerRecordSchema);
  const taken = findTakenDomain(
    domains,
    records.map(({ spec }) => spec),
  );
  if (taken) {
    const text = `"${record.spec.name}" cannot use ${taken.host}: it is a domain of "${taken.worker}"`;
    const hint = isApp(record.spec)
      ? `an app with another name starts without the secrets and data of ${taken.worker}; keep the old name, or move those first and then remove the domain there, which takes the site offline until this deploy`
      : "remove the domain from that worker first";
    throw new ControlError("conflict", text, { hint });
  }
  const stopped = new Set(records.filter((one) => one.stopped).map(({ spec }) => spec.name));
  const others = records.filter(({ spec }) => spec.name !== record.spec.name).flatMap(portsOf);
  for (const port of ports) {
    const other = others.find(
      (one) => one.name !== port.name && sharedAddress(port, one) && !stopped.has(one.name),
    );
    if (!other) continue;
    const text = `"${port.name}" cannot use port ${port.expose.port}: it is the stable address of "${other.name}"`;
    throw new ControlError("conflict", text, { hint: "choose another port, or stop that worker" });
  }
}

/** Lists the stable addresses of a worker and its processes. A stopped worker releases its own. */
function portsOf({ spec: main, stopped }: WorkerRecord) {
  return [main, ...processSpecs(main)].flatMap(({ name, expose }) =>
    expose && !(stopped && name === main.name)
      ? { name, expose: { port: expose.port, host: expose.host ?? loopback } }
      : [],
  );
}

/** Names a domain or stable address that both workers ask for, if there is one. */
export function sharedAddress(a: PortFields, b: PortFields): string | undefined {
  const domains = new Set(domainsOf(a.site).map(({ host }) => host));
  const domain = domainsOf(b.site).find(({ host }) => domains.has(host));
  if (domain) return domain.host;
  if (!a.expose || a.expose.port !== b.expose?.port) return undefined;
  const hosts = [a.expose.host ?? loopback, b.expose.host ?? loopback];
  return hosts[0] === hosts[1] || hosts.some(isWildcardHost) ? `port ${a.expose.port}` : undefined;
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
    const missing = probe && probeVariables(probe).find((name) => !known.has(name));
    if (missing === undefined) continue;
    const message = `needs the variable ${missing}; give the worker a port with \`ports\` (--assign-ports) or \`expose\` (--port)`;
    return { field: `checks.${check}.probe`, message };
  }
  return undefined;
}
