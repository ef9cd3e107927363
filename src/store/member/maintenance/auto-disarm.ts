// The rule for --auto-disarm. A member clears its own NOSPACE alarm once enough of its quota is
// free that the next few writes will not raise it again.

import { AlarmType } from "../apply/alarm-set.ts";
import type { Alarm, ReplicaStatus } from "../replica-types.ts";

/** Fraction of the quota that must be free. */
const minFreeFraction = 0.1;

export function shouldDisarm(
  memberId: bigint,
  alarms: readonly Alarm[],
  { dbSizeInUseBytes, quotaBytes }: Pick<ReplicaStatus, "dbSizeInUseBytes" | "quotaBytes">,
): boolean {
  const isRaised = alarms.some(
    (alarm) => alarm.memberId === memberId && alarm.type === AlarmType.noSpace,
  );
  return isRaised && dbSizeInUseBytes <= quotaBytes * (1 - minFreeFraction);
}
