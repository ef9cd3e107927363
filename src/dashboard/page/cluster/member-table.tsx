// The table of cluster members, with the role, release, lag, database size and last scrub of each.

import { countRepairs, isRepairing } from "../../../wire/repair-report.ts";
import type { ClusterTick, MemberSample, MemberView } from "../../api.ts";
import { Pill } from "../components/pill.tsx";
import {
  formatAgo,
  formatBytes,
  formatCount,
  formatNumberOf,
  formatPercent,
} from "../lib/format.ts";

interface MemberTableProps {
  readonly members: readonly MemberView[];
  readonly last: ClusterTick | undefined;
}

export function MemberTable({ members, last }: MemberTableProps) {
  return (
    <section class="card members" aria-label="Members">
      <div class="table-box">
        <table class="stacked">
          <thead>
            <tr>
              <th>Member</th>
              <th>Role</th>
              <th>Release</th>
              <th class="number">Lag</th>
              <th class="number">Database</th>
              <th class="number">Keys</th>
              <th class="number">Watches</th>
              <th>Last scrub</th>
              <th>Address</th>
            </tr>
          </thead>
          <tbody>
            {members.map((member) => (
              <MemberRow key={member.id} member={member} sample={last?.members[member.id]} />
            ))}
          </tbody>
        </table>
      </div>
    </section>
  );
}

function MemberRow(props: {
  readonly member: MemberView;
  readonly sample: MemberSample | undefined;
}) {
  const { member, sample } = props;
  const { status } = member;
  return (
    <tr>
      <th scope="row">
        {member.name || "not started"} <span class="id">{member.id}</span>
      </th>
      <td data-label="Role" class="state">
        <Role member={member} />
      </td>
      <td data-label="Release" title={status && `etcd API ${status.version}`}>
        {member.release ?? (status ? "unknown" : "–")}
      </td>
      <td data-label="Lag" class="number">
        {status ? formatCount(status.lag) : "–"}
      </td>
      <td data-label="Database" class="number">
        {status ? <Database status={status} /> : "–"}
      </td>
      <td data-label="Keys" class="number">
        {count(sample?.keys)}
      </td>
      <td data-label="Watches" class="number">
        {count(sample?.watchers)}
      </td>
      <td data-label="Last scrub">
        <div>
          {scrubLines(member).map((line) => (
            <div key={line}>{line}</div>
          ))}
        </div>
      </td>
      <td data-label="Address" class="wide address">
        {member.clientUrls.join(", ") || "–"}
      </td>
    </tr>
  );
}

function Role({
  member: { status, isLeader, isLearner, refusesSession, repair },
}: {
  readonly member: MemberView;
}) {
  if (isRepairing(repair)) return <Pill tone="warn">Repairing</Pill>;
  if (!status && !refusesSession) return <Pill tone="bad">Unreachable</Pill>;
  if (isLeader) return <Pill tone="good">Leader</Pill>;
  return <Pill tone="quiet">{isLearner ? "Learner" : "Follower"}</Pill>;
}

function Database({ status }: { readonly status: NonNullable<MemberView["status"]> }) {
  const { dbBytes, dbInUseBytes, quotaBytes } = status;
  const title = `${formatBytes(dbInUseBytes)} in use${quotaBytes > 0 ? `, quota ${formatBytes(quotaBytes)}` : ""}`;
  return <span title={title}>{formatBytes(dbBytes)}</span>;
}

function scrubLines({ repair }: MemberView): string[] {
  if (!repair) return ["–"];
  const { completedAtMs, doneBytes, totalBytes } = repair.scrub;
  const parts = [completedAtMs === undefined ? "none yet" : formatAgo(completedAtMs)];
  if (totalBytes > 0) parts.push(`next at ${formatPercent(doneBytes / totalBytes)}`);
  if (countRepairs(repair) > 0) parts.push(formatNumberOf(countRepairs(repair), "repair"));
  return parts;
}

function count(value: number | null | undefined): string {
  return value === null || value === undefined ? "–" : formatCount(value);
}
