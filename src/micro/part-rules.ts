// How the parts of the toolkit read their options: leniently, with null for "not given", and with any logger as `log`.

import { LenientRules } from "../base/lenient-rules.ts";
import type { Logger } from "../base/log.ts";
import { givenOptions, Kind, type OptionKind } from "../base/option-rules.ts";
import { asLogger } from "../base/text-log.ts";
import type { Clock } from "../io/clock.ts";

/** What programs give to all parts alike, also to those that have no use for it. */
export interface Surroundings {
  readonly clock?: Clock;
  readonly log?: Logger;
}

export const surroundings = { clock: Kind.object, log: Kind.object };

/** Elsewhere 0 or -1 stands for no limit; here nothing would be kept, or nothing done. */
export const aboveZero: OptionKind = {
  wanted: "a number above 0, or Infinity for no limit",
  accepts: (value) => typeof value === "number" && value > 0,
};

export class PartRules<Options extends object> extends LenientRules<Options> {
  override read<Read extends object = Options>(options: Read): Read {
    const read = givenOptions(super.read(options));
    const { log } = read as Surroundings;
    return !log || "named" in log ? read : { ...read, log: asLogger(log) };
  }
}
