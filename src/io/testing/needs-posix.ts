// Skips a test on Windows and states why. tools/test/posix-tests.mjs does the same for whole files.

import { platform } from "../platform/platform.ts";

/** `what` names the feature that Windows lacks, such as "Unix sockets". */
export function needsPosix(context: { skip(note: string): void }, what: string): void {
  if (!platform.hasSignals) context.skip(`Windows has no ${what}`);
}
