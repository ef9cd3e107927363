// Names of workers, agents and instances. They are restricted so that they are safe in keys, URLs
// and file names.

import { z } from "zod";

const namePattern = /^[A-Za-z0-9](?:[A-Za-z0-9._-]{0,61}[A-Za-z0-9])?$/;

/**
 * A name has 1 to 63 letters, digits, dots, hyphens and underscores. It starts and ends with a
 * letter or digit.
 */
export const nameSchema = z
  .string()
  .regex(
    namePattern,
    "use 1 to 63 letters, digits, '.', '-' and '_', with a letter or digit at both ends",
  );

/** Applies the rule of `nameSchema` without zod's overhead. */
export function isName(text: string): boolean {
  return namePattern.test(text);
}

/**
 * A slot identifies one instance of a worker. Services and jobs use "0", "1" and so on. A scheduled
 * run uses "at-1767225600", with the Unix time at which it was due. Further instances of that run
 * are "at-1767225600-1" and so on.
 */
export const slotSchema = z
  .string()
  .regex(
    /^(?:\d{1,6}|build|release|at-\d{1,12}(?:-\d{1,6})?)$/,
    'must be a slot, such as "0" or "at-1767225600"',
  );

/** The slots of a worker's build command and release command. */
export const buildSlot = "build";
export const releaseSlot = "release";
/** Consoles use the slots "console-0", "console-1" and so on, which never appear in the store. */
export const consoleSlotPrefix = "console-";

/** Whether the slot runs a build, a release command or a console instead of the worker's program. */
export function isCommandSlot(slot: string): boolean {
  return slot === buildSlot || slot === releaseSlot || slot.startsWith(consoleSlotPrefix);
}

/** Up to release 0.3.0, the command line runs `portal worker exec --remote` as a job of such a name. */
export function isOneOffName(name: string): boolean {
  return /-exec-[0-9a-f]{6}$/.test(name);
}

/** Returns an instance's display name, such as "demo/0". */
export function instanceId(worker: string, slot: string): string {
  return `${worker}/${slot}`;
}

/**
 * Returns the app that a worker belongs to, which is its name up to the first dot. `shop`,
 * `shop.mailer` and their one-off jobs are one app.
 */
export function appOf(worker: string): string {
  return worker.replace(/\..*|(?:-exec-[0-9a-f]{6})+$/, "");
}
