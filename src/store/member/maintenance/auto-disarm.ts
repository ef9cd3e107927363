// When a member takes its own NOSPACE alarm back by itself: once a good part of its quota is free again, so
// that it does not raise it again with the next few writes. Pure.

import { AlarmType } from "../apply/alarm-set.ts";
import type { Alarm, ReplicaStatus } from "../replica-types.ts";

/** How much of the quota must be free. */
const freePart = 0.1;

export function shouldDisarm(
  memberId: bigint,
  alarms: readonly Alarm[],
  { dbSizeInUseBytes, quotaBytes }: Pick<ReplicaStatus, "dbSizeInUseBytes" | "quotaBytes">,
): boolean {
  const isRaised = alarms.some(
    (alarm) => alarm.memberId === memberId && alarm.type === AlarmType.noSpace,
  );
  return isRaised && dbSizeInUseBytes <= quotaBytes * (1 - freePart);
}
