// Explains why the scheduler's state is unavailable, and warns of failing backups.

import { Empty, Loading, Notice, Sentence } from "../components/notice.tsx";
import type { ConnectionState } from "../lib/use-events.ts";
import type { SchedulerState } from "./live-scheduler.ts";

interface SchedulerNoticeProps {
  readonly state: SchedulerState | undefined;
  readonly connection: ConnectionState;
}

export function SchedulerNotice({ state, connection }: SchedulerNoticeProps) {
  if (connection === "forbidden") {
    return (
      <Empty
        title="You do not have permission to view the scheduler"
        command="portal role grant-permission ROLE read scheduler --prefix"
      >
        An administrator can grant read access to one of your roles. With <code>readwrite</code>{" "}
        access, you can also change workers and read their logs.
      </Empty>
    );
  }
  if (!state) return <Loading />;
  const problems = [...state.agents.values()].flatMap((agent) => agent.backupProblem ?? []);
  const text = [...new Set(problems)].join(" ");
  return text === "" ? null : (
    <Notice tone="warn">
      <Sentence text={text} />
    </Notice>
  );
}
