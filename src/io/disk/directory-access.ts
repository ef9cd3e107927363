// Checks for directories, and controls other users' access to them.

import { chmod, stat } from "node:fs/promises";

/** Returns false if the path is missing or is not a directory. */
export async function isDirectory(path: string): Promise<boolean> {
  return (await stat(path).catch(() => undefined))?.isDirectory() ?? false;
}

/**
 * Lets other users traverse the directory, without letting them list it. Does nothing unless this
 * process is root, because only root starts programs as other users.
 */
export async function allowTraversal(directory: string): Promise<void> {
  if (process.getuid?.() !== 0) return;
  const { mode } = await stat(directory);
  await chmod(directory, (mode & 0o777) | 0o011);
}

/**
 * Sets mode 0600 on a socket, whose mode otherwise follows the umask. If the file system has no
 * modes, the enclosing directory must protect the socket.
 */
export async function restrictToOwner(path: string): Promise<void> {
  await chmod(path, 0o600).catch(() => undefined);
}
