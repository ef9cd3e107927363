// Explains why a worker is not in its desired state. Shows the problems that its instances report,
// or else the planner's explanation.

import type { WhyView, WorkerView } from "../../../scheduler/commands/api/api.ts";
import { Sentence } from "../components/notice.tsx";
import { linkTo } from "../lib/route.ts";
import { useResource } from "../lib/use-resource.ts";
import { workerUrl } from "../scheduler/change-worker.ts";
import { LastLines } from "../scheduler/reason-row.tsx";
import { reasonsOf } from "../scheduler/worker-health.ts";

const settledStatuses = new Set<WorkerView["status"]>([
  "running",
  "stopped",
  "done",
  "scheduled",
  "deleting",
]);

export function WorkerProblems({
  worker,
  isBrief,
}: {
  readonly worker: WorkerView;
  readonly isBrief: boolean;
}) {
  const { name, status, lastWords } = worker;
  const problems = reasonsOf(worker, Date.now());
  const isUnexplained = problems.length === 0 && !settledStatuses.has(status);
  const address = `${workerUrl(name)}/why`;
  const why = useResource<WhyView>(isUnexplained ? address : undefined, 3_000);
  const reasons = why.value?.status === status ? why.value.reasons : [];
  const [first, ...others] = [...problems, ...reasons].map((text) => (
    <p key={text}>
      <Sentence text={text} />
    </p>
  ));
  if (!first) return null;
  // This is not a live region, because a screen reader would reread it on every tick of a
  // countdown.
  return (
    <div class={`notice ${problems.length === 0 ? "info" : status === "failed" ? "bad" : "warn"}`}>
      {first}
      {others.length > 0 && (
        <details>
          <summary>{others.length} more</summary>
          {others}
        </details>
      )}
      {lastWords && lastWords.lines.length > 0 && !isBrief && (
        <>
          <LastLines lines={lastWords.lines} />
          <a
            href={linkTo(["workers", name], {
              tab: "logs",
              slot: lastWords.instance.split("/")[1],
            })}
          >
            View the full log
          </a>
        </>
      )}
    </div>
  );
}
