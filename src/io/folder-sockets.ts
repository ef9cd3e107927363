// Keeps processes in different containers out of one folder. Who wants the folder listens on a socket of its own in
// it, and then looks for others': one that answers is somebody's who has the folder or wants it, one that refuses was
// left by a process that has ended. The kernel finds such a socket by its inode, whatever network, processes and
// mounts a container sees. Invariant: of two that have the folder one has seen the other's socket, which can not be.

import { randomBytes } from "node:crypto";
import { type FileHandle, open, readdir, rename, rm } from "node:fs/promises";
import { connect, createServer, type Server } from "node:net";
import { resolve as absolute, join } from "node:path";
import { systemClock } from "./clock.ts";
import { delay } from "./delay.ts";

export interface HeldFolder {
  release(): Promise<void>;
}

/** Two that want the folder at the same moment both give way, and try again after different times. */
const attemptsMax = 5;
const pauseMs = 100;

/** Made, but perhaps not listening yet, a socket has this ending: it would be taken for a dead process's. */
const unready = ".new";
const socketName = /^lock-[0-9a-f]{12}(\.new)?$/;
/** Why a socket that listens can not be connected to: too many try, or it is another user's. */
const answers: ReadonlySet<string | undefined> = new Set(["EAGAIN", "EACCES", "EPERM"]);
/** What fits into an address (sockaddr_un), with the zero behind it. */
const addressBytesMax = 107;

/**
 * Resolves to undefined when another process of this machine has the folder. Where the file system takes no sockets,
 * or none now because it is full, it only looks for others'.
 */
export async function holdFolder(path: string): Promise<HeldFolder | undefined> {
  const folder = absolute(path);
  const handle = await open(folder, "r");
  try {
    for (let attempt = 1; ; attempt++) {
      const held = await tryToHold(folder, handle);
      if (held || attempt === attemptsMax) return held;
      await delay(systemClock, Math.random() * attempt * pauseMs);
    }
  } finally {
    await handle.close();
  }
}

async function tryToHold(folder: string, handle: FileHandle): Promise<HeldFolder | undefined> {
  const own = `lock-${randomBytes(6).toString("hex")}`;
  const server = await listen(addressOf(folder, handle, own + unready));
  const release = async () => {
    await new Promise<void>((resolve) => (server ? server.close(() => resolve()) : resolve()));
    await rm(join(folder, own), { force: true });
  };
  try {
    if (server && !(await show(folder, own))) {
      await release();
      return undefined;
    }
    const others = (await readdir(folder)).filter((name) => socketName.test(name) && name !== own);
    for (const name of others.filter((other) => !other.endsWith(unready))) {
      if (await isAnswered(addressOf(folder, handle, name))) {
        await release();
        return undefined;
      }
    }
    // Who is about to rename one of these finds it gone, and gives way. What can not be removed does no harm.
    for (const name of others) await rm(join(folder, name), { force: true }).catch(() => {});
    return { release };
  } catch (error) {
    await release();
    throw error;
  }
}

/** Gives a socket that listens the name by which others look for it. False: one of them has the folder already. */
async function show(folder: string, name: string): Promise<boolean> {
  try {
    await rename(join(folder, name + unready), join(folder, name));
    return true;
  } catch (error) {
    // Any other error is of a file system that has no use for sockets.
    return (error as NodeJS.ErrnoException).code !== "ENOENT";
  }
}

/** A socket's path, or a short one to the same place. */
function addressOf(folder: string, handle: FileHandle, name: string): string {
  const path = join(folder, name);
  return Buffer.byteLength(path) <= addressBytesMax ? path : `/proc/self/fd/${handle.fd}/${name}`;
}

function listen(path: string): Promise<Server | undefined> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once("error", () => resolve(undefined));
    // Exclusive: processes of a node:cluster would share it.
    server.listen({ path, exclusive: true }, () => resolve(server.unref()));
  });
}

function isAnswered(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path);
    socket.once("connect", () => {
      socket.destroy();
      resolve(true);
    });
    socket.once("error", ({ code }: NodeJS.ErrnoException) => resolve(answers.has(code)));
  });
}
