// Explains why leases cannot be shown or may be stale. The locks page uses it too, because locks
// are found through leases.

import type { RequestFailure } from "../lib/request.ts";
import { Empty } from "../parts/empty.tsx";
import { FailureNotice } from "../parts/notice.tsx";

export function LeasesNotice(props: {
  readonly failure: RequestFailure | undefined;
  readonly isOld: boolean;
}) {
  if (props.failure?.code !== "forbidden" || props.isOld) return <FailureNotice {...props} />;
  return (
    <Empty title="You do not have permission to view leases and locks">
      Listing leases requires read access to every key that is attached to one.
    </Empty>
  );
}
