// Locks made of listening sockets, which the kernel closes however a process ends.
//
// A socket in the directory works between containers, because the kernel finds it by its inode. Its
// file outlives the process, though, so one fixed name would not do: two processes could both
// replace a dead socket. Instead each contender listens on a socket with a new name, and then tries
// all the others. One that answers belongs to a holder or a contender, and one that refuses was
// left by a dead process. Of any two contenders, the one that published its socket later sees the
// other's and gives way, so there are never two holders.

import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import {
  mkdtemp,
  open,
  readdir,
  readFile,
  readlink,
  rename,
  rm,
  stat,
  symlink,
} from "node:fs/promises";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { resolve as absolute, join } from "node:path";
import { platform } from "../platform/platform.ts";
import { systemClock } from "../time/clock.ts";
import { delay } from "../time/delay.ts";

export interface HeldLock {
  release(): Promise<void>;
}

export interface HeldSocket extends HeldLock {
  /**
   * False if no socket could be created. No holder was found then, but nothing keeps a later one
   * out.
   */
  readonly isListening: boolean;
}

/** Two contenders at the same moment may both give way. They try again after random pauses. */
const maxAttempts = 5;
const pauseMs = 100;

/**
 * A socket has this suffix until it listens, because until then it refuses connections just like
 * the socket of a dead process.
 */
const unready = ".new";
const socketName = /^lock-[0-9a-f]{12}(\.new)?$/;
/**
 * Any other failure to connect, such as a full backlog or another user's socket, does not prove
 * that the owner is dead.
 */
const deadCodes: ReadonlySet<string | undefined> = new Set(["ECONNREFUSED", "ENOENT", "ENOTSOCK"]);
/**
 * An address (sockaddr_un) holds 103 bytes on macOS and the BSDs, and libuv may cut a longer one
 * without an error.
 */
const maxDirectoryBytes = 103 - "/lock-0123456789ab.new".length;

/** Resolves to undefined if another process of this machine holds the directory. */
export function lockBySocket(path: string): Promise<HeldSocket | undefined> {
  const folder = absolute(path);
  return withShortPath(folder, async (short) => {
    if (short === undefined) return { isListening: false, release: async () => {} };
    for (let attempt = 1; ; attempt++) {
      const held = await tryToHold(folder, short);
      if (held || attempt === maxAttempts) return held;
      await delay(systemClock, Math.random() * attempt * pauseMs);
    }
  });
}

/**
 * Returns true if some process holds the directory through `lockBySocket`. Creates no socket, and
 * never rejects.
 */
export async function isHeldBySocket(path: string): Promise<boolean> {
  const folder = absolute(path);
  try {
    if (!(await readdir(folder)).some((name) => socketName.test(name))) return false;
    return await withShortPath(
      folder,
      async (short) => short !== undefined && hasOtherHolder(folder, short),
    );
  } catch {
    return false;
  }
}

/**
 * Listens on `address`. Resolves to undefined if it is in use. This alone is a lock for a name that
 * disappears with its socket: one in Linux's abstract namespace, or a pipe on Windows.
 */
export function holdSocketName(address: string): Promise<HeldSocket | undefined> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy()).unref();
    server.on("error", (error: NodeJS.ErrnoException) => {
      if (error.code === "EADDRINUSE") resolve(undefined);
      else reject(error);
    });
    const release = () => new Promise<void>((closed) => server.close(() => closed()));
    // Workers of node:cluster would otherwise share the socket.
    server.listen({ path: address, exclusive: true }, () =>
      resolve({ isListening: true, release }),
    );
  });
}

/**
 * Returns true if a process of one of `users` listens on a name in Linux's abstract namespace. It
 * finds only processes whose descriptors this process may inspect.
 */
export async function isNameHeldBy(name: string, users: readonly unknown[]): Promise<boolean> {
  const sockets = await readFile("/proc/net/unix", "latin1").catch(() => "");
  const inode = new RegExp(` (\\d+) @${name}@*$`, "m").exec(sockets)?.[1];
  for (const pid of inode ? (await readdir("/proc")).filter(Number) : []) {
    if (!users.includes((await stat(`/proc/${pid}`).catch(() => ({ uid: -1 }))).uid)) continue;
    for (const fd of await readdir(`/proc/${pid}/fd`).catch(() => [])) {
      const target = await readlink(`/proc/${pid}/fd/${fd}`).catch(() => "");
      if (target === `socket:[${inode}]`) return true;
    }
  }
  return false;
}

async function tryToHold(folder: string, short: string): Promise<HeldSocket | undefined> {
  const own = `lock-${randomBytes(6).toString("hex")}`;
  // This fails on a file system that has no sockets, or is full.
  const socket = await holdSocketName(join(short, own + unready)).catch(() => undefined);
  const release = async () => {
    if (socket === undefined) return;
    await socket.release();
    for (const name of [own, own + unready]) await rm(join(folder, name), { force: true });
  };
  let held: HeldSocket | undefined;
  try {
    const failure = socket && (await publish(folder, own));
    // ENOENT means that a holder of the lock removed this socket before it was published.
    if (failure === "ENOENT" || (await hasOtherHolder(folder, short, own))) return undefined;
    held = { isListening: socket !== undefined && failure === undefined, release };
    return held;
  } finally {
    if (held === undefined) await release();
  }
}

/**
 * Gives a listening socket the name under which others look for it. Resolves to the error code if
 * that fails.
 */
function publish(folder: string, name: string): Promise<string | undefined> {
  return rename(join(folder, name + unready), join(folder, name)).then(
    () => undefined,
    (error: NodeJS.ErrnoException) => String(error.code),
  );
}

/**
 * Returns true if a socket other than `own` accepts connections. If none does, removes the other
 * sockets.
 */
async function hasOtherHolder(folder: string, short: string, own?: string): Promise<boolean> {
  const others = (await readdir(folder)).filter((name) => socketName.test(name) && name !== own);
  for (const name of others.filter((other) => !other.endsWith(unready))) {
    if (await acceptsConnections(join(short, name))) return true;
  }
  // Remove the other sockets. A contender that is about to publish one of them finds it missing and
  // backs off. A socket that cannot be removed is harmless.
  for (const name of others) await rm(join(folder, name), { force: true }).catch(() => {});
  return false;
}

/**
 * Calls `use` with a path to `folder` that leaves room for a socket's name, or with undefined if
 * there is none.
 */
async function withShortPath<Result>(
  folder: string,
  use: (short: string | undefined) => Promise<Result>,
): Promise<Result> {
  const fits = (path: string) => Buffer.byteLength(path) <= maxDirectoryBytes;
  if (fits(folder)) return use(folder);
  if (platform.pipePrefix !== undefined) return use(undefined);
  if (platform.processes === "proc" && existsSync("/proc/self/fd")) {
    const handle = await open(folder, "r");
    return use(`/proc/self/fd/${handle.fd}`).finally(() => handle.close());
  }
  const parent = fits(join(tmpdir(), "portal-XXXXXX/d")) ? tmpdir() : "/tmp";
  const temporary = await mkdtemp(join(parent, "portal-")).catch(() => undefined);
  if (temporary === undefined) return use(undefined);
  const link = join(temporary, "d");
  try {
    return await use(
      await symlink(folder, link).then(
        () => link,
        () => undefined,
      ),
    );
  } finally {
    await rm(temporary, { recursive: true, force: true });
  }
}

function acceptsConnections(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path);
    socket.once("connect", () => {
      socket.destroy();
      resolve(true);
    });
    socket.once("error", ({ code }: NodeJS.ErrnoException) => resolve(!deadCodes.has(code)));
  });
}
