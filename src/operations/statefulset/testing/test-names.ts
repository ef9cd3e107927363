// The pod names that the pure tests use.

import { type PodNames, podNamesOf } from "../pod-names.ts";

export function namesOfPod(ordinal: number): PodNames {
  return podNamesOf(`db-${ordinal}`, [`http://db-${ordinal}.db.invalid:2380`]);
}
