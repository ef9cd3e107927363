// The cluster page: a health summary, the member table and the activity plots.

import type { ClusterView } from "../../api.ts";
import { Header } from "../components/header.tsx";
import { FailureNotice, Loading, Notice, Sentence } from "../components/notice.tsx";
import { Pill } from "../components/pill.tsx";
import { formatCount, formatNumberOf } from "../lib/format.ts";
import { type Incremental, useResource } from "../lib/use-resource.ts";
import { ClusterPlots } from "./cluster-plots.tsx";
import { clusterHealth } from "./health.ts";
import { MemberTable } from "./member-table.tsx";

const intervalMs = 2_000;
const maxTicks = 300;

const incremental: Incremental<ClusterView> = {
  urlAfter: ({ ticks }) => `/api/cluster?after=${ticks.at(-1)?.at ?? 0}`,
  add: ({ ticks }, update) => ({ ...update, ticks: [...ticks, ...update.ticks].slice(-maxTicks) }),
};

export function ClusterPage() {
  const { value: view, failure } = useResource("/api/cluster", intervalMs, incremental);
  if (!view) {
    return (
      <>
        <Header title="Cluster" />
        {failure ? (
          <FailureNotice failure={failure} isStale={false} />
        ) : (
          <Loading text="Loading members" />
        )}
      </>
    );
  }
  const health = clusterHealth(view);
  const leader = view.members.find(({ isLeader }) => isLeader);
  return (
    <>
      <Header
        title="Cluster"
        lead={
          <>
            <Pill tone={failure ? "bad" : health.tone}>
              {failure ? "Unavailable" : health.label}
            </Pill>{" "}
            {formatNumberOf(view.members.length, "member")}
            {leader && <>, leader {leader.name || leader.id}</>} · revision{" "}
            <span class="number">{formatCount(view.revision)}</span>
          </>
        }
      />
      <FailureNotice failure={failure} isStale />
      {health.problems.map((problem) => (
        <Notice key={problem} tone={health.tone === "bad" ? "bad" : "warn"}>
          <Sentence text={problem} />
        </Notice>
      ))}
      <MemberTable members={view.members} last={view.ticks.at(-1)} />
      <ClusterPlots ticks={view.ticks} members={view.members} />
    </>
  );
}
