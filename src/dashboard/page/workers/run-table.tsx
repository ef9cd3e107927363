// The runs of a job, newest first, with their timing, results and links to their logs.

import type { RunView } from "../../../scheduler/commands/api/api.ts";
import { Pill, type Tone } from "../components/pill.tsx";
import { formatAgo, formatDuration, formatMs, formatPercent } from "../lib/format.ts";
import { linkTo } from "../lib/route.ts";
import { AgentCell } from "../scheduler/instance-table.tsx";
import { ReasonRow } from "../scheduler/reason-row.tsx";
import { slotName } from "../scheduler/slot-names.ts";

const stateTones: Readonly<Record<RunView["state"], Tone>> = {
  waiting: "quiet",
  running: "busy",
  succeeded: "good",
  failed: "bad",
};
const maxMarks = 10;

export function RunTable({
  name,
  runs,
}: {
  readonly name: string;
  readonly runs: readonly RunView[];
}) {
  return (
    <div class="table-box">
      <table class="stacked">
        <thead>
          <tr>
            <th>Run</th>
            <th>Result</th>
            <th>Agent</th>
            <th class="number">Started</th>
            <th class="number">Duration</th>
            <th>
              <span class="unseen">Logs</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {runs.map((run) => (
            <RunRow key={keyOf(run)} name={name} run={run} />
          ))}
        </tbody>
      </table>
    </div>
  );
}

/** Shows the latest results as a row of small marks, with the newest on the right. */
export function RunMarks({ runs }: { readonly runs: readonly RunView[] }) {
  const shown = runs.slice(0, maxMarks).reverse();
  const text = `${shown.filter(({ state }) => state === "succeeded").length} of the last ${shown.length} succeeded`;
  return (
    <span class="run-marks" role="img" aria-label={text} title={text}>
      {shown.map((run) => (
        <i key={keyOf(run)} class={run.state} />
      ))}
    </span>
  );
}

function RunRow({ name, run }: { readonly name: string; readonly run: RunView }) {
  const { slot, state, agent, startedAt, endedAt = Date.now(), progress, message, lastLines } = run;
  const took = (ms: number) => (ms < 1_000 ? formatMs(Math.max(0, ms)) : formatDuration(ms));
  return (
    <>
      <tr>
        <th scope="row">{slotName(slot)}</th>
        <td data-label="Result" class="state">
          <Pill tone={stateTones[state]}>
            {state}
            {progress !== undefined && ` ${formatPercent(progress)}`}
          </Pill>
        </td>
        <AgentCell agent={agent} />
        <td data-label="Started" class="number">
          {startedAt ? formatAgo(startedAt) : "–"}
        </td>
        <td data-label="Duration" class="number">
          {startedAt ? took(endedAt - startedAt) : "–"}
        </td>
        <td class="row-actions">
          {agent && (
            <a
              data-row
              href={linkTo(["workers", name], { tab: "logs", slot })}
              aria-label={`Logs of ${slotName(slot)}`}
            >
              Logs
            </a>
          )}
        </td>
      </tr>
      {state !== "succeeded" && <ReasonRow columns={6} reasons={[message]} lastLines={lastLines} />}
    </>
  );
}

function keyOf({ slot, generation, endedAt }: RunView): string {
  return `${slot} ${generation} ${endedAt}`;
}
