// The maintenance page, which downloads a snapshot, compacts the history and disarms alarms.

import { useState } from "preact/hooks";
import type { DisarmRequest } from "../../admin-api.ts";
import type { ClusterView } from "../../api.ts";
import { FormDialog } from "../components/dialog.tsx";
import { Header } from "../components/header.tsx";
import { Icon } from "../components/icon.tsx";
import { FailureNotice, Loading, Notice } from "../components/notice.tsx";
import { Pill } from "../components/pill.tsx";
import { startDownload } from "../lib/download.ts";
import { formatBytes, formatCount } from "../lib/format.ts";
import { request } from "../lib/request.ts";
import { attempt, showToast } from "../lib/toasts.ts";
import { usePermissions } from "../lib/use-permissions.ts";
import { useResource } from "../lib/use-resource.ts";

type Alarm = ClusterView["alarms"][number];

const intervalMs = 2_000;
/** This page needs no samples for plots. */
const clusterUrl = `/api/cluster?after=${Number.MAX_SAFE_INTEGER}`;

const alarmAdvice: Readonly<Record<string, string>> = {
  nospace:
    "Free some space first, by deleting keys and compacting. On etcd, also defragment. Otherwise the alarm is raised again. The command “portal du” shows what fills the store.",
  corrupt:
    "Replace the member first. Otherwise the cluster resumes serving requests while this member holds different data.",
};

export function MaintenancePage() {
  const { value: view, failure, reload } = useResource<ClusterView>(clusterUrl, intervalMs);
  const { mayAdminister } = usePermissions();
  const dbBytes = Math.max(0, ...(view?.members ?? []).map(({ status }) => status?.dbBytes ?? 0));
  return (
    <>
      <Header
        title="Maintenance"
        lead={view && `Revision ${formatCount(view.revision)} · database ${formatBytes(dbBytes)}`}
      />
      <FailureNotice failure={failure} isStale={view !== undefined} />
      {mayAdminister === false && <Notice>These actions require the role root.</Notice>}
      {!view && !failure && <Loading />}
      {view && (
        <div class="tasks">
          <Alarms alarms={view.alarms} isAllowed={mayAdminister === true} onChanged={reload} />
          <Snapshot isAllowed={mayAdminister === true} />
          <Compaction revision={view.revision} isAllowed={mayAdminister === true} />
        </div>
      )}
    </>
  );
}

function Snapshot({ isAllowed }: { readonly isAllowed: boolean }) {
  const download = () =>
    attempt(async () => {
      await startDownload("/api/snapshot", "/api/snapshot/check");
      showToast("Requested a snapshot", { hint: "Your browser shows the download's progress." });
    });
  return (
    <section class="card task">
      <h2>Snapshot</h2>
      <p>
        A copy of one member's database, with its history, leases, users and secrets. Restore it
        with <code>portal snapshot restore</code>.
      </p>
      <button type="button" disabled={!isAllowed} onClick={download}>
        <Icon name="download" /> Download snapshot
      </button>
    </section>
  );
}

function Compaction(props: { readonly revision: number; readonly isAllowed: boolean }) {
  // The dialog keeps the revision at which it was opened, while the store's revision advances.
  const [proposed, setProposed] = useState<number>();
  const compact = async (field: (name: string) => string) => {
    const revision = Number(field("revision"));
    await request("POST", "/api/compact", { revision });
    showToast(`Discarded the history before revision ${formatCount(revision)}`);
  };
  return (
    <section class="card task">
      <h2>Compaction</h2>
      <p>Discards the earlier versions of all keys, so that their space can be reused.</p>
      <button type="button" disabled={!props.isAllowed} onClick={() => setProposed(props.revision)}>
        Compact history
      </button>
      {proposed !== undefined && (
        <FormDialog
          title="Compact the history?"
          action="Compact"
          isDestructive
          onSubmit={compact}
          onClose={() => setProposed(undefined)}
        >
          <label>
            Oldest revision to keep
            <input name="revision" type="number" min={1} required defaultValue={`${proposed}`} />
          </label>
          <p>
            Current values are kept. Earlier versions and deleted keys can no longer be restored,
            and watches that are behind this revision fail. This cannot be undone.
          </p>
        </FormDialog>
      )}
    </section>
  );
}

function Alarms(props: {
  readonly alarms: readonly Alarm[];
  readonly isAllowed: boolean;
  readonly onChanged: () => void;
}) {
  const [chosen, setChosen] = useState<Alarm>();
  const disarm = async ({ memberId, alarm }: Alarm) => {
    await request("DELETE", "/api/alarms", { memberId, alarm } satisfies DisarmRequest);
    props.onChanged();
    showToast(`Disarmed the ${alarm.toUpperCase()} alarm`);
  };
  return (
    <section class="card task">
      <h2>Alarms</h2>
      {props.alarms.length === 0 && <p>No alarm is active.</p>}
      {props.alarms.map((one) => (
        <div class="alarm" key={`${one.memberId} ${one.alarm}`}>
          <p>
            <Pill tone="bad">{one.alarm.toUpperCase()}</Pill> on {one.member}
          </p>
          <button type="button" disabled={!props.isAllowed} onClick={() => setChosen(one)}>
            Disarm
          </button>
        </div>
      ))}
      {chosen && (
        <FormDialog
          title={`Disarm ${chosen.alarm.toUpperCase()} on ${chosen.member}?`}
          action="Disarm"
          isDestructive
          onSubmit={() => disarm(chosen)}
          onClose={() => setChosen(undefined)}
        >
          <p>{alarmAdvice[chosen.alarm] ?? "The alarm is raised again if its cause persists."}</p>
        </FormDialog>
      )}
    </section>
  );
}
