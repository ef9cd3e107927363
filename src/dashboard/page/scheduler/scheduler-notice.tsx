// Explains why the scheduler's state is unavailable or may be stale.

import type { LineState } from "../lib/use-events.ts";
import { Empty } from "../parts/empty.tsx";
import { Loading } from "../parts/loading.tsx";
import { Notice } from "../parts/notice.tsx";
import type { SchedulerState } from "./live-scheduler.ts";

interface SchedulerNoticeProps {
  readonly state: SchedulerState | undefined;
  readonly line: LineState;
}

export function SchedulerNotice({ state, line }: SchedulerNoticeProps) {
  if (line === "forbidden") {
    return (
      <Empty
        title="Your user may not see the scheduler"
        command="portal role grant-permission ROLE read scheduler --prefix"
      >
        An administrator can allow it for one of your roles. With <code>readwrite</code> you could
        also change workers and read their logs.
      </Empty>
    );
  }
  if (line === "broken") {
    return (
      <Notice tone="warn">
        The connection to the server is broken. What you see may be old; this page tries again by
        itself.
      </Notice>
    );
  }
  if (!state) return <Loading />;
  if (state.storeProblem === undefined) return null;
  return (
    <Notice tone="warn">
      The store does not answer: {state.storeProblem} What you see may be old.
    </Notice>
  );
}
