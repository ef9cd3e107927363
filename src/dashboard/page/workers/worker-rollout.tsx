// An update in progress: the new version, the versions that it replaces, and a rollback button.

import { useState } from "preact/hooks";
import type { WorkerView } from "../../../scheduler/commands/api/api.ts";
import { Confirm } from "../components/dialog.tsx";
import { Meter } from "../components/meter.tsx";
import { formatRelease } from "../lib/format.ts";
import { attempt } from "../lib/toasts.ts";
import { useMayChangeWorker } from "../lib/use-permissions.ts";
import { changeWorker } from "../scheduler/change-worker.ts";
import { currentReady } from "../scheduler/worker-health.ts";

export function WorkerRollout({ worker }: { readonly worker: WorkerView }) {
  const { name, spec, generation, deployment, instances, outdated = [], wanted } = worker;
  const mayChange = useMayChangeWorker(name) && !spec.partOf;
  const [target, setTarget] = useState<number>();
  const ready = Math.min(wanted, currentReady(worker));
  const good = deployment?.takesBack === undefined ? deployment?.goodGeneration : undefined;
  const done = `Rolling back ${name} to generation ${target}`;
  return (
    <>
      {deployment?.state === "rolling" && outdated.length > 0 && (
        <section class="notice info rollout" aria-label="Update in progress">
          <div>
            <strong>New:</strong> generation {generation}{" "}
            {spec.artifact && <code>{formatRelease(spec.artifact)}</code>}
            <Meter isProgress share={ready / wanted} text={`${ready} of ${wanted} ready`} />
          </div>
          {outdated.map((old) => {
            const own = instances.filter((one) => one.generation === old);
            return (
              <div key={old}>
                <strong>Old:</strong> generation {old}{" "}
                {own[0]?.release && <code>{own[0].release}</code>}
                <div>{own.filter((one) => one.ready).length} ready</div>
              </div>
            );
          })}
          {mayChange && good !== undefined && (
            <button type="button" onClick={() => setTarget(good)}>
              Roll back
            </button>
          )}
        </section>
      )}
      {target !== undefined && (
        <Confirm
          title={`Roll back to generation ${target}?`}
          action="Roll back"
          onConfirm={() =>
            attempt(() => changeWorker(worker, "roll-back", done, { generation: target }))
          }
          onClose={() => setTarget(undefined)}
        >
          <p>
            Instances that still have that generation keep running, and the others are replaced. Its
            settings {worker.spec.processes ? "" : "and secrets "}are restored with it.
          </p>
        </Confirm>
      )}
    </>
  );
}
