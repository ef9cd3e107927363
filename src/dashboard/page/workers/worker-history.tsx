// The generations of a worker, each with its changes and a rollback button.

import { useState } from "preact/hooks";
import type {
  GenerationView,
  HistoryView,
  WorkerView,
} from "../../../scheduler/commands/api/api.ts";
import { Confirm } from "../components/dialog.tsx";
import { FailureNotice } from "../components/notice.tsx";
import { formatAgo, formatDate, formatRelease } from "../lib/format.ts";
import { attempt } from "../lib/toasts.ts";
import { useMayChangeWorker } from "../lib/use-permissions.ts";
import { useResource } from "../lib/use-resource.ts";
import { changeWorker, workerUrl } from "../scheduler/change-worker.ts";

export function WorkerHistory({ worker }: { readonly worker: WorkerView }) {
  const mayChange = useMayChangeWorker(worker.name) && !worker.spec.partOf;
  const { value, failure, reload } = useResource<HistoryView>(
    `${workerUrl(worker.name)}/history`,
    5_000,
  );
  const [target, setTarget] = useState<GenerationView>();
  if (!value) return <FailureNotice failure={failure} />;
  // An app keeps its current secrets in every rollback.
  const restored = (worker.spec.processes ? worker : (target ?? worker)).spec.secrets;
  const changed = Object.keys({ ...restored, ...worker.spec.secrets }).filter(
    (name) => restored[name] !== worker.spec.secrets[name],
  );
  const secrets = changed.filter((name) => restored[name] !== undefined);
  const removed = changed.filter((name) => restored[name] === undefined);
  const rollBack = ({ generation }: GenerationView) =>
    attempt(async () => {
      const done = `Rolling back ${worker.name} to generation ${generation}`;
      await changeWorker(worker, "roll-back", done, { generation });
      reload();
    });
  return (
    <>
      <ol class="generations">
        {value.generations.map((generation) => (
          <Generation
            key={generation.generation}
            generation={generation}
            onRollBack={mayChange ? () => setTarget(generation) : undefined}
          />
        ))}
      </ol>
      {target && (
        <Confirm
          title={`Roll back to generation ${target.generation}?`}
          action="Roll back"
          onConfirm={() => rollBack(target)}
          onClose={() => setTarget(undefined)}
        >
          <p>
            Instances of {worker.name} will be replaced with the{" "}
            {target.spec.artifact && "code and "}specification from {formatDate(target.at)},
            following the worker's update policy. The rollback creates a new generation, so no
            history is lost.
          </p>
          {secrets.length > 0 && (
            <p>
              <strong>This restores earlier values of the secrets {secrets.join(", ")}.</strong>
            </p>
          )}
          {removed.length > 0 && (
            <p>
              <strong>These variables will no longer be secrets: {removed.join(", ")}.</strong>
            </p>
          )}
        </Confirm>
      )}
    </>
  );
}

function Generation(props: {
  readonly generation: GenerationView;
  readonly onRollBack: (() => void) | undefined;
}) {
  const { generation, at, by, reason, isCurrent, changes, spec, commit } = props.generation;
  return (
    <li>
      <div class="generation-head">
        <strong class="number">{generation}</strong>
        <span>
          {spec.artifact && (
            <>
              <code title={spec.artifact.sha256}>{formatRelease(spec.artifact)}</code>{" "}
            </>
          )}
          {commit && (
            <>
              <span class="tag" title={commit.id}>
                commit {commit.id.slice(0, 7)}
                {commit.isModified && ", modified"}
              </span>{" "}
            </>
          )}
          {reason} <span class="muted">by {by || "an unknown user"} ·</span>{" "}
          <time class="muted" title={formatDate(at)}>
            {formatAgo(at)}
          </time>
        </span>
        {isCurrent ? (
          <span class="tag">current</span>
        ) : (
          props.onRollBack && (
            <button type="button" class="link" data-row onClick={props.onRollBack}>
              Roll back to this generation
            </button>
          )
        )}
      </div>
      {changes.length > 0 && (
        <ul class="plain mono changes">
          {changes.map((change) => (
            <li key={change}>{change}</li>
          ))}
        </ul>
      )}
    </li>
  );
}
