// The dialog that creates a worker. It asks only for the basic fields. The others have defaults and
// can be changed later.

import { useState } from "preact/hooks";
import type { WorkerView } from "../../../scheduler/commands/api/api.ts";
import type { CreateRequest } from "../../../scheduler/commands/api/worker-requests.ts";
import { FormDialog } from "../components/dialog.tsx";
import { request } from "../lib/request.ts";
import { goTo, linkTo } from "../lib/route.ts";
import { showUndoToast } from "../lib/toasts.ts";
import { workerUrl } from "../scheduler/change-worker.ts";

export function NewWorker({ onClose }: { readonly onClose: () => void }) {
  const [when, setWhen] = useState("always");
  const create = async (field: (name: string) => string, markSaved: () => void) => {
    const body: CreateRequest = {
      name: field("name"),
      run: { shell: field("command") },
      count: Number(field("count")),
      kind: when === "always" ? "service" : "job",
      ...(field("directory") !== "" && { directory: field("directory") }),
      ...(when === "schedule" && { schedule: { cron: field("cron") } }),
    };
    const { revision } = await request<WorkerView>("POST", "/manage/create", body);
    const address = workerUrl(field("name"));
    const stop = () => request("POST", `${address}/stop`, { expectedRevision: revision });
    showUndoToast(`Created ${body.name}`, `Stopped ${body.name}`, stop, address);
    markSaved();
    goTo(linkTo(["workers", field("name")]));
  };
  return (
    <FormDialog title="New worker" action="Create" isEditor onSubmit={create} onClose={onClose}>
      <label>
        Name
        <input name="name" required autofocus spellcheck={false} placeholder="web" />
      </label>
      <label>
        Command
        <input
          name="command"
          required
          spellcheck={false}
          class="mono"
          placeholder="node server.js"
        />
      </label>
      <label>
        Working directory
        <input name="directory" spellcheck={false} class="mono" placeholder="The agent's default" />
      </label>
      <div class="fields">
        <label>
          Instances
          <input name="count" type="number" min={0} max={10_000} defaultValue="1" required />
        </label>
        <label>
          Runs
          <select value={when} onChange={({ currentTarget }) => setWhen(currentTarget.value)}>
            <option value="always">continuously</option>
            <option value="once">once, to completion</option>
            <option value="schedule">on a schedule</option>
          </select>
        </label>
        {when === "schedule" && (
          <label>
            Cron schedule (UTC)
            <input name="cron" required class="mono" placeholder="0 3 * * *" />
          </label>
        )}
      </div>
    </FormDialog>
  );
}
