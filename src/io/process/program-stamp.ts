// Detects that a program has been replaced on disk.

import { stat } from "node:fs/promises";

/**
 * Returns a text that changes when the command or a file that it names is replaced. It uses the
 * inode's change time, because packages carry their own modification times.
 */
export async function programStamp(command: readonly string[]): Promise<string> {
  const files = await Promise.all(command.map((path) => stat(path).catch(() => undefined)));
  return JSON.stringify([command, files.map((file) => file?.ctimeMs)]);
}
