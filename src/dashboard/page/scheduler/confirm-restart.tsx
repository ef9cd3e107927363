// The dialog that confirms and requests the restart of one instance.

import type { InstanceView } from "../../../scheduler/transfer/api.ts";
import { Confirm } from "../components/confirm.tsx";
import { request } from "../lib/request.ts";
import { attempt, showToast } from "../lib/toasts.ts";
import { workerUrl } from "../workers/change-worker.ts";

interface ConfirmRestartProps {
  readonly instance: InstanceView;
  readonly onClose: () => void;
}

export function ConfirmRestart({ instance: { id, worker, slot }, onClose }: ConfirmRestartProps) {
  const restart = () =>
    attempt(async () => {
      await request("POST", `${workerUrl(worker)}/instances/${slot}/restart`, {});
      showToast(`Restarting ${id}`);
    });
  return (
    <Confirm title={`Restart ${id}?`} action="Restart" onConfirm={restart} onClose={onClose}>
      <p>This instance is unavailable while it restarts. Other instances are not affected.</p>
    </Confirm>
  );
}

/** Whether the instance has a process to restart, or has ended and can be started again. */
export function isRestartable({ phase, isDone }: InstanceView): boolean {
  return isDone === true || ["starting", "running", "backoff", "failed"].includes(phase);
}
