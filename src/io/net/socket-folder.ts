// Chooses where a process keeps its local sockets. A socket's path has about 100 bytes, which an
// ordinary home directory can use up. Such sockets go to a private directory in /tmp instead. On
// Windows they are named pipes. The choice is the same after a restart, so that clients reconnect.

import { createHash } from "node:crypto";
import { lstat, mkdir, rmdir } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { restrictToOwner } from "../disk/directory-access.ts";
import { platform } from "../platform/platform.ts";
import { fitsSocketAddress } from "./socket-path.ts";

export interface SocketFolder {
  readonly path: string;
  /** Creates a temporary directory again, because the system removes old ones. */
  ensure(): Promise<void>;
  /** Keeps other users from using a socket. */
  restrict(socket: string): Promise<void>;
  /**
   * Removes a temporary directory if it is empty. Another user may then create it, so call this only
   * if no client will reconnect. Never rejects.
   */
  close(): Promise<void>;
}

export interface SocketFolderOptions {
  /** An existing directory, which is used if its path is short enough. */
  readonly wanted: string;
  /** Keeps other users from creating any other directory before its first use. */
  readonly secret: string;
  readonly nameBytes: number;
}

const nothing = async () => {};

export async function socketFolder(options: SocketFolderOptions): Promise<SocketFolder> {
  const { wanted, secret, nameBytes } = options;
  const digest = createHash("sha256").update(`${secret}\n${wanted}`).digest("hex");
  const name = `portal-${digest.slice(0, 16)}`;
  // By default, other users may only read from a pipe.
  if (platform.pipePrefix !== undefined)
    return { path: platform.pipePrefix + name, ensure: nothing, restrict: nothing, close: nothing };
  const fits = (folder: string) => fitsSocketAddress(join(folder, "x".repeat(nameBytes)));
  const restrict = restrictToOwner;
  if (fits(wanted)) return { path: wanted, ensure: nothing, restrict, close: nothing };
  // /tmp comes first, because TMPDIR can differ from one start to the next.
  for (const path of [join("/tmp", name), join(tmpdir(), name)].filter(fits)) {
    const ensure = () => makePrivateFolder(path);
    try {
      await ensure();
      return { path, ensure, restrict, close: () => rmdir(path).catch(nothing) };
    } catch {
      // Try the next place.
    }
  }
  throw new Error(
    `Cannot open sockets: the path ${wanted} is too long, and no temporary directory is usable. Choose a shorter --data-dir, or set TMPDIR`,
  );
}

async function makePrivateFolder(path: string): Promise<void> {
  await mkdir(path, { mode: 0o700 }).catch((error) => {
    if (error.code !== "EEXIST") throw error;
  });
  const found = await lstat(path);
  if (!found.isDirectory() || found.uid !== process.getuid?.())
    throw new Error(`Cannot open sockets in ${path}: it belongs to another user. Remove it`);
}
