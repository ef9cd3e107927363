// Waits until the services of a restored server are ready and their domains answer.
//
// A restored server builds every app again, which can take minutes, so one short timeout would fail
// a healthy server. One long timeout would hide a failed build for as long. Each service therefore
// has a budget for the time that it spends in each state. The time adds up, because a crash loop or
// a failed build alternates between states.

import type { Clock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import type { ProbeResult } from "../../scheduler/agent/front-door/probe-domain.ts";
import type { WorkerView } from "../../scheduler/commands/api/api.ts";
import { whyReasons } from "../../scheduler/commands/view/why-view.ts";
import { workerViews } from "../../scheduler/commands/view/worker-view.ts";
import { dependenciesOf } from "../../scheduler/planner/plan/dependencies.ts";
import {
  type ClusterState,
  readClusterState,
} from "../../scheduler/planner/state/cluster-state.ts";
import { appOf, isOneOffName } from "../../scheduler/shared/model/names.ts";
import { isApp } from "../../scheduler/shared/model/processes.ts";
import { type Domain, domainsOf } from "../../scheduler/shared/model/site.ts";
import { type Store, unchangedEntry } from "../../scheduler/shared/store/store.ts";

export interface AwaitSitesDependencies {
  readonly store: Store;
  readonly clock: Clock;
  probe(domain: Domain): Promise<ProbeResult>;
  /** Receives a line about each state in which a service stays for a while. */
  report(line: string): void;
}

export interface SitesResult {
  /** One text for each service that should answer and does not, with the cause and the remedy. */
  readonly failures: string[];
  /** Sentences about the services that are not expected to run, or that need a further step. */
  readonly notes: string[];
}

interface Finding {
  readonly name: string;
  readonly state: "settled" | keyof typeof budgetsMs;
  readonly failure?: string;
  readonly notes?: readonly string[];
}

const maxWaitMs = 20 * 60_000;
const budgetsMs = { building: maxWaitMs, starting: 120_000, failing: 30_000 };
/** A service that has failed for lack of another gets this long once the other one answers. */
const recoveryMs = 15_000;
/** A service must stay ready for its `update.healthyMs`, but for no longer than this. */
const maxHealthyMs = 10_000;
/** A healthy service also passes through every state, including that of having no instance. */
const reportAfterMs = 5_000;
const pollMs = 1_000;

/**
 * `identity` is that of this server's agent, which may not have registered yet. Resolves within about
 * 20 minutes, and rejects only if the store cannot be read.
 */
export async function awaitSites(
  identity: string,
  dependencies: AwaitSitesDependencies,
): Promise<SitesResult> {
  const { store, clock, report } = dependencies;
  const spentMs = new Map<string, number>();
  const reported = new Set<string>();
  const shown = new Map<string, Finding["state"]>();
  await endBackoffs(store);
  const startMs = clock.now();
  let [lastMs, recoveredMs] = [startMs, -Infinity];
  for (; ; await delay(clock, pollMs)) {
    const cluster = await readClusterState(store);
    const services = workerViews(cluster, clock.wallNow()).filter(
      ({ name, spec, status }) =>
        !isOneOffName(name) && spec.kind === "service" && !spec.schedule && status !== "deleting",
    );
    const findings = await Promise.all(
      services.map((it) => examine(cluster, it, identity, dependencies)),
    );
    const nowMs = clock.now();
    let isPending = false;
    for (const { name, state } of findings) {
      const before = shown.get(name);
      shown.set(name, state);
      if (state === "settled") {
        if (before !== undefined && before !== state) recoveredMs = nowMs;
        continue;
      }
      const key = `${name} ${state}`;
      const totalMs = (spentMs.get(key) ?? 0) + nowMs - lastMs;
      spentMs.set(key, totalMs);
      if (totalMs >= reportAfterMs && !reported.has(key)) {
        reported.add(key);
        report(`${name} is ${state}`);
      }
      isPending ||= totalMs < budgetsMs[state];
    }
    lastMs = nowMs;
    const failures = findings.flatMap(({ failure }) => failure ?? []);
    isPending ||= failures.length > 0 && nowMs - recoveredMs < recoveryMs;
    if (!isPending || nowMs - startMs > maxWaitMs)
      return { failures, notes: findings.flatMap(({ notes }) => notes ?? []) };
  }
}

/**
 * The planner retries a failed instance after up to ten minutes, and the user may just have fixed the
 * cause. A deployment in progress keeps its failures, because they decide about its rollback.
 */
async function endBackoffs(store: Store): Promise<void> {
  for (const { setbacks, deployment } of (await readClusterState(store)).workers.values()) {
    if (deployment?.value.state === "rolling") continue;
    for (const { value, entry } of setbacks.values())
      if (!value.final) await store.commit([unchangedEntry(entry)], [{ delete: entry.key }]);
  }
}

async function examine(
  cluster: ClusterState,
  view: WorkerView,
  identity: string,
  { clock, probe }: AwaitSitesDependencies,
): Promise<Finding> {
  const { name, spec, instances, wanted } = view;
  const settled = (...notes: string[]) => ({ name, state: "settled", notes }) as const;
  const excuse = findExcuse(cluster, view, identity);
  if (excuse) return settled(...excuse);
  const [logs, status] =
    isApp(spec) || spec.partOf
      ? [`logs --app ${appOf(name)}`, `status --app ${appOf(name)}`]
      : [`worker logs ${name}`, `worker why ${name}`];
  const unsettled = (state: Finding["state"], causes: readonly string[]) => {
    const remedy = `\`sudo portal ${logs}\` shows its output, and \`sudo portal ${status}\` its status`;
    return { name, state, failure: [`${name}:`, ...causes, remedy].join("\n    ") };
  };
  const now = { ms: clock.wallNow(), wallMs: clock.wallNow() };
  const placed = instances.filter(({ phase, isDone }) => phase !== "waiting" && !isDone);
  const states = [...(cluster.workers.get(name)?.slots.values() ?? [])].map((it) => it.state);
  const healthyMs = Math.min(spec.update.healthyMs, maxHealthyMs);
  const isNew = states.some((it) => it?.ready && now.ms - (it.readySince ?? 0) < healthyMs);
  if (placed.length === 0 || placed.some((it) => !it.ready && !it.suspicion) || isNew) {
    const output = (view.lastWords?.lines ?? []).slice(-5).map((line) => `| ${line}`);
    const causes = [...whyReasons(cluster, view, now).slice(0, 5), ...output];
    const owner = spec.dataOf ?? name;
    if (cluster.data.get(owner)?.problem)
      causes.unshift(
        `If this backup lacked its data, \`sudo portal data restore ${owner}\` restores the last one that has it`,
      );
    if (states.some((it) => it?.isBuilding || it?.isInstalling))
      return unsettled("building", causes);
    const hasFailed = placed.some(
      ({ phase, isBlocked }) => isBlocked || ["failed", "backoff", "lost"].includes(phase),
    );
    return unsettled(hasFailed || placed.length === 0 ? "failing" : "starting", causes);
  }
  if (view.isInMaintenance) return settled(`${name} shows its maintenance page, as it did before`);
  const notes = view.ready < wanted ? [`${name} runs ${view.ready} of ${wanted} instances`] : [];
  for (const domain of domainsOf(spec.site)) {
    const { problem, lacksCertificate } = await probe(domain);
    if (problem) return unsettled("failing", [`${domain.address} ${problem}`]);
    if (lacksCertificate)
      notes.push(`${domain.host} has no certificate yet, and gets one once its DNS leads here`);
  }
  return settled(...notes);
}

/** Returns the notes, if any, for a service that is not expected to run. */
function findExcuse(
  cluster: ClusterState,
  view: WorkerView,
  identity: string,
): string[] | undefined {
  const { name, spec, stopped, status } = view;
  if (stopped && spec.partOf && cluster.workers.get(spec.partOf)?.written?.value.stopped) return [];
  const start = isApp(spec) ? "start --app" : "worker start";
  if (stopped) return [`${name} is stopped. \`sudo portal ${start} ${name}\` starts it`];
  if (spec.count === 0 || status === "done") return [];
  if (view.ready > 0) return undefined;
  for (const needed of [name, ...dependenciesOf(cluster, name).keys()]) {
    const record = cluster.workers.get(needed)?.written?.value;
    if (record?.stopped) return [`${name} waits for ${needed}, which is stopped`];
    const owner = record?.spec.dataOf ?? needed;
    const pin = cluster.data.get(owner);
    if (!pin || pin.identity === identity || cluster.agents.has(pin.agent)) continue;
    // `finishRestore` lists the owners of such data, with the remedy.
    return owner === name ? [] : [`${name} waits for ${owner}, whose data is on ${pin.agent}`];
  }
  return undefined;
}
