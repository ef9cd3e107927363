// Derives the state of a worker's stable address from the agents' listener records.

import { loopback, stableAddress } from "../../shared/model/ports.ts";
import { isCurrent, type WorkerRecord } from "../../shared/model/records.ts";
import { domainsOf } from "../../shared/model/site.ts";
import type { Allocation, ClusterState, WorkerState } from "../state/cluster-state.ts";

export interface AddressState {
  readonly address: string;
  readonly agent: string;
  readonly state: "listening" | "standby" | "failed";
  readonly message: string;
  readonly url?: string;
  readonly expiresAt?: number;
}

/** Lists the state of each of the worker's addresses on each agent, sorted by agent. */
export function addressStates(cluster: ClusterState, worker: string): AddressState[] {
  const reports = [...(cluster.listeners.get(worker) ?? [])]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([agent, { value }]) =>
      value.addresses.map((one) => ({ ...one, agent, machine: value.machine })),
    )
    .filter(({ address, error }) => !error || !isObsolete(cluster.workers.get(worker), address));
  const open = reports.filter(({ error }) => !error);
  const anywhere = new Set(open.map(({ address }) => address));
  const byMachine = new Set(open.map(({ address, machine }) => `${address} ${machine}`));
  return reports.map(({ address, agent, machine, error, url, warning = "", expiresAt }) => {
    const domain = { ...(url && { url }), ...(expiresAt && { expiresAt }) };
    if (!error) return { address, agent, state: "listening", message: warning, ...domain };
    // An IP address of one machine is expected to be missing on the others, and so is Caddy.
    const isServed =
      error.code === "EADDRNOTAVAIL" || error.code === "NO_CADDY"
        ? anywhere.has(address)
        : byMachine.has(`${address} ${machine}`);
    if (isServed) return { address, agent, state: "standby", message: "" };
    const message = `agent ${agent} cannot listen on ${address}: ${causes[error.code] ?? error.message}`;
    return { address, agent, state: "failed", message };
  });
}

/**
 * Returns the stable address of a current instance if its agent has not yet tried to listen on it.
 * The instance can be ready sooner, because the agent starts its forwarder only for the first route.
 */
export function untriedAddress(
  cluster: ClusterState,
  record: WorkerRecord | undefined,
  { order }: Allocation,
): string | undefined {
  if (!record || !order || !isCurrent(record, order.value.generation)) return undefined;
  const address = stableAddress(record.spec);
  const report = cluster.listeners.get(record.spec.name)?.get(order.agent);
  return report?.value.addresses.some((one) => one.address === address) ? undefined : address;
}

/** Whether no instance uses the address any more. Agents withdraw their reports a moment later. */
function isObsolete(worker: WorkerState | undefined, address: string): boolean {
  const record = worker?.written?.value;
  if (!worker || !record || address === stableAddress(record.spec)) return false;
  if (domainsOf(record.spec.site).some((domain) => domain.address === address)) return false;
  return [...worker.slots.values()].every(
    ({ order }) => !order || isCurrent(record, order.value.generation),
  );
}

/** Lists sentences about agents that cannot serve the worker's stable address in full. */
export function addressProblems(cluster: ClusterState, worker: WorkerState): string[] {
  const states = addressStates(cluster, worker.name);
  const closed = states.find(({ state }) => state === "failed");
  const problems = closed ? [`The stable address is closed: ${closed.message}`] : [];
  const open = states.filter(({ state }) => state === "listening");
  // Only the machine that orders a certificate knows why that fails, and says so at greater length.
  open.sort((a, b) => b.message.length - a.message.length);
  // Machines that do not share certificates get one only if the domain resolves to them.
  const settled = new Set(open.filter(({ message }) => !message).map(({ address }) => address));
  for (const { address, agent, message } of open) {
    if (!settled.has(address)) problems.push(`${address} on agent ${agent}: ${message}`);
    settled.add(address);
  }
  const reports = [...(cluster.listeners.get(worker.name)?.values() ?? [])];
  if (new Set(reports.map(({ value }) => value.machine)).size < 2) return problems;
  const hidden = [...worker.slots.values()].find(({ state }) => state?.host === loopback)?.state;
  if (hidden === undefined) return problems;
  const what = `Other machines cannot forward to the instances on agent ${hidden.agent}`;
  return [...problems, `${what}: restart that agent with --advertise-host`];
}

const causes: Readonly<Record<string, string>> = {
  EADDRINUSE: "the port is in use; stop the program that has it, or choose another port",
  EACCES: "permission denied; choose a port above 1023, or give the agent CAP_NET_BIND_SERVICE",
  EADDRNOTAVAIL: "its machine does not have that IP address; use 0.0.0.0 for all interfaces",
};

/**
 * Returns a cause if every agent that has tried fails to listen on the address, with the time since
 * which this process has seen that.
 */
export function findOutage(
  cluster: ClusterState,
  worker: string,
  address: string | undefined,
): { readonly message: string; readonly sinceMs: number } | undefined {
  if (address === undefined) return undefined;
  const states = addressStates(cluster, worker).filter((one) => one.address === address);
  const [first] = states;
  if (!first || states.some(({ state }) => state !== "failed")) return undefined;
  const records = [...(cluster.listeners.get(worker)?.values() ?? [])];
  const sinceMs = records.reduce((latest, { seenMs }) => Math.max(latest, seenMs), 0);
  return { message: first.message, sinceMs };
}

/**
 * Returns a cause if every certificate for the site's first domain has expired. A domain that has
 * never had one does not count, because its DNS records may not point here yet.
 */
export function findExpiredCertificate(
  cluster: ClusterState,
  { name, record }: WorkerState,
): string | undefined {
  const [domain] = domainsOf(record?.value.spec.site);
  const certificates = [...(cluster.listeners.get(name)?.values() ?? [])]
    .flatMap(({ value }) => value.addresses)
    .filter(({ address, expiresAt }) => address === domain?.address && expiresAt !== undefined);
  return certificates.every(({ hasExpired }) => hasExpired) ? certificates[0]?.warning : undefined;
}
