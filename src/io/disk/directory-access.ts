// What is a folder, and who else of this machine's users gets through one.

import { chmod, stat } from "node:fs/promises";

/** False also for what is missing. */
export async function isDirectory(path: string): Promise<boolean> {
  return (await stat(path).catch(() => undefined))?.isDirectory() ?? false;
}

/**
 * Others may reach what they know the name of and may open; what they see is as before. Nothing happens without root,
 * who alone starts programs of others.
 */
export async function allowTraversal(directory: string): Promise<void> {
  if (process.getuid?.() !== 0) return;
  const { mode } = await stat(directory);
  await chmod(directory, (mode & 0o777) | 0o011);
}

/** For a socket, whose mode follows the umask. Where modes can not be set, the folder around it has to do. */
export async function restrictToOwner(path: string): Promise<void> {
  await chmod(path, 0o600).catch(() => undefined);
}
