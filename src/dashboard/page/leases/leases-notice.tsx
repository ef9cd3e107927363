// Why there are no leases to show, or only old ones. Locks hang on leases, so it stands on their page too.

import type { RequestFailure } from "../lib/request.ts";
import { Empty } from "../parts/empty.tsx";
import { FailureNotice } from "../parts/notice.tsx";

export function LeasesNotice(props: {
  readonly failure: RequestFailure | undefined;
  readonly isOld: boolean;
}) {
  if (props.failure?.code !== "forbidden" || props.isOld) return <FailureNotice {...props} />;
  return (
    <Empty title="Your user may not see leases and locks">
      The store lists them only for somebody who may read every key that is on a lease.
    </Empty>
  );
}
