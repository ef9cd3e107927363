// Passes a forwarder's listeners to its successor, for example after an upgrade.
//
// The forwarder starts the successor itself, because Node can pass sockets only to a child. Both
// accept from the same sockets until the successor reports that it is serving, so no connection is
// refused, and a successor that fails to start changes nothing.
//
// The Unix sockets are passed on too, because only root may write to their directory. A forwarder
// of version 0.3.0 keeps them, but it runs as root and so does its successor at first.
//
// Established connections stay with the earlier forwarder, because closing even an idle one can
// lose a request. The successor acts as its agent until they have ended: it passes the routes on,
// and includes those connections in its own reports, so that drains wait for them.

import { spawn } from "node:child_process";
import type { Duplex } from "node:stream";
import { listenAtomically } from "../../../io/net/listen-atomically.ts";
import {
  inheritedSocket,
  type Network,
  type NetworkListener,
  systemNetwork,
} from "../../../io/net/network.ts";
import { platform } from "../../../io/platform/platform.ts";
import type { ListenerRecord } from "../../shared/model/endpoint-records.ts";
import type { ForwarderProgram } from "./forwarder-link.ts";

/** The successor's link to its predecessor. The listeners follow in the order of their addresses. */
export const predecessorFd = 3;

/** Windows has named pipes instead, which a successor cannot take over. */
export const hasSocketFiles = platform.pipePrefix === undefined;

/** A network whose listeners can be inherited and passed on. */
export class HandoverNetwork implements Network {
  readonly connect = systemNetwork.connect;
  readonly #inherited: Map<string, number>;
  readonly #listeners = new Map<string, NetworkListener>();
  #hasSuccessor = false;

  constructor(inherited: readonly string[] = []) {
    this.#inherited = new Map(inherited.map((address, at) => [address, predecessorFd + 1 + at]));
  }

  readonly listen: Network["listen"] = async (options, onConnection) => {
    if (this.#hasSuccessor) throw new Error("the forwarder is being replaced");
    const address = options.path ?? `${options.host} ${options.port}`;
    const fd = this.#inherited.get(address);
    this.#inherited.delete(address);
    const listener = await (options.path && fd === undefined && hasSocketFiles
      ? listenAtomically(options, onConnection)
      : systemNetwork.listen(options, onConnection, fd));
    this.#listeners.set(address, listener);
    return listener;
  };

  /** Returns the stream to the successor, which closes if the successor cannot start or exits. */
  startSuccessor({ command: [file = "", ...args], options }: ForwarderProgram) {
    const open = [...this.#listeners].filter(([, { fd }]) => fd !== undefined);
    const inherited = open.map(([address]) => address);
    const child = spawn(file, args, {
      detached: true,
      env: { ...process.env, PORTAL_FORWARDER: JSON.stringify({ ...options, inherited }) },
      stdio: ["ignore", "inherit", "inherit", "pipe", ...open.map(([, { fd }]) => fd)],
    }).on("error", () => undefined);
    if (child.pid === undefined) throw new Error(`cannot run ${file}`);
    this.#hasSuccessor = true;
    const abandon = () => {
      child.kill("SIGKILL");
      this.#hasSuccessor = false;
    };
    return { stream: child.stdio[predecessorFd] as Duplex, abandon };
  }

  closeListeners(): void {
    for (const listener of this.#listeners.values()) void listener.close();
  }

  /** Frees the inherited addresses that no route has asked for. */
  closeUnclaimed(): void {
    for (const fd of this.#inherited.values()) inheritedSocket(fd).destroy();
    this.#inherited.clear();
  }
}

/** Adds the connections of a predecessor to a forwarder's own report. */
export function mergeReports(own?: ListenerRecord, earlier?: ListenerRecord) {
  if (!own || !earlier) return own;
  const busy = [...new Set([...own.busy, ...earlier.busy])];
  return { ...own, busy, revision: Math.min(own.revision, earlier.revision) };
}
