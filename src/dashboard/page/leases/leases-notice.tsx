// Explains why leases cannot be shown or may be stale. The locks page uses it too, because locks
// are found through leases.

import { Empty } from "../components/empty.tsx";
import { FailureNotice } from "../components/notice.tsx";
import type { RequestFailure } from "../lib/request.ts";

export function LeasesNotice(props: {
  readonly failure: RequestFailure | undefined;
  readonly isStale: boolean;
}) {
  if (props.failure?.code !== "forbidden" || props.isStale) return <FailureNotice {...props} />;
  return (
    <Empty title="You do not have permission to view leases and locks">
      Listing leases requires read access to every key that is attached to one.
    </Empty>
  );
}
