// Finds the process at the other end of an IPv4 loopback connection, through Linux's /proc.
import { readdirSync, readlinkSync } from "node:fs";
import { readFile } from "node:fs/promises";

/**
 * Resolves to the candidate whose process holds the other end of `socket`.
 * @template {{ pid: number | undefined }} T
 * @param {import("node:net").Socket} socket
 * @param {T[]} candidates
 * @returns {Promise<T | undefined>}
 */
export async function findSocketOwner({ remotePort, localPort }, candidates) {
  if (!remotePort || !localPort) return undefined;
  const [from, to] = [remotePort, localPort].map((port) => port.toString(16).padStart(4, "0"));
  // Six columns lie between a row's two addresses and its inode.
  const row = new RegExp(`:${from} \\w+:${to}(?: +\\S+){6} +(\\d+)`, "i");
  // The kernel needs about 10 ms for this table, which must not delay the event loop.
  const link = `socket:[${row.exec(await readFile("/proc/net/tcp", "latin1"))?.[1]}]`;
  return candidates.find(({ pid }) =>
    unlessGone(readdirSync, `/proc/${pid}/fd`)?.some(
      (file) => unlessGone(readlinkSync, `/proc/${pid}/fd/${file}`) === link,
    ),
  );
}

/**
 * A process may exit or close a file at any time.
 * @type {<T>(read: (path: string) => T, path: string) => T | undefined}
 */
function unlessGone(read, path) {
  try {
    return read(path);
  } catch {
    return undefined;
  }
}
