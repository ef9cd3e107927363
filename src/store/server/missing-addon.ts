// Reports that a member runs without a native addon.

import { type Logger, silentLogger } from "../../base/log/logger.ts";
import {
  type AddonName,
  addonFailure,
  missingAddonText,
  warnOfMissingAddon,
} from "../../base/optional-addon.ts";
import { installation } from "../../io/installation.ts";

/**
 * A bundle leaves the addons out by design, so the line is only informational there. An embedded
 * member without a log emits a process warning instead.
 */
export function reportMissingAddon(name: AddonName, log: Logger): void {
  const text = missingAddonText(name);
  if (installation.isBundled()) log.named("api/server").info(text);
  else if (log === silentLogger) warnOfMissingAddon(name);
  else log.named("api/server").warn(text, { cause: addonFailure(name) });
}
