// Native addons only make Portal faster. They are missing after `npm install --omit=optional`, on a
// CPU for which they are not built, under `node --no-addons`, and in a user's bundle.

import { loadAddon } from "./load-addon.ts";
import { Warnings } from "./log/warnings.ts";

interface Addons {
  "@node-rs/bcrypt": typeof import("@node-rs/bcrypt");
  "@node-rs/crc32": typeof import("@node-rs/crc32");
}

export type AddonName = keyof Addons;

const warnings = new Warnings();

/** Returns the addon's exports, or undefined if the caller must use JavaScript instead. */
export function optionalAddon<Name extends AddonName>(name: Name): Addons[Name] | undefined {
  try {
    return loadAddon(name) as Addons[Name];
  } catch {
    return undefined;
  }
}

/** Returns why an addon fails to load, in one line. */
export function addonFailure(name: AddonName): string | undefined {
  try {
    loadAddon(name);
    return undefined;
  } catch (error) {
    // The package's own message always blames npm. Its causes cover each file that it tried.
    const attempts: Error[] = [];
    for (let one = (error as Error).cause as Error; one; one = one.cause as Error)
      attempts.unshift(one);
    const reasons = attempts.length > 0 ? attempts : [error as Error];
    return reasons.map(({ message }) => message.split("\n")[0]).join("; ");
  }
}

/** Returns the message that tells the user about a missing addon. */
export function missingAddonText(name: AddonName): string {
  const work = name === "@node-rs/crc32" ? "checksums and password checks" : "password checks";
  return (
    `the native addon ${name} cannot be loaded, so ${work} may use slower JavaScript code. ` +
    "For full speed, install Portal with its optional dependencies"
  );
}

/** Emits a process warning about the first missing addon, for callers that have no log. */
export function warnOfMissingAddon(name: AddonName): void {
  warnings.once("addon", () => missingAddonText(name));
}
