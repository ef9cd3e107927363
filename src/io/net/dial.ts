// Opens a socket. The addresses of a name are tried side by side, a quarter of a second apart, and the first that
// answers wins (RFC 8305). Node by itself drops each attempt for the next, so over a slow path none ever ends.

import type { Agent } from "node:http";
import net from "node:net";
import { systemHostNames } from "../dns/host-names.ts";

/** After so long a silence the system asks whether the other end is still there. etcd's number. */
export const tcpKeepAliveMs = 30_000;
const attemptDelayMs = 250;

export type DialTarget = net.TcpNetConnectOpts | net.IpcNetConnectOpts;

export interface DialDependencies {
  addressesOf(name: string): Promise<readonly string[]>;
  connect(target: DialTarget): net.Socket;
}

const system: DialDependencies = {
  addressesOf: (name) => systemHostNames.addressesOf(name),
  connect: (target) => net.connect(target),
};

/** The connected socket; the caller must listen for its errors at once. `signal` counts until it is connected. */
export function dial(
  target: DialTarget,
  signal?: AbortSignal,
  { addressesOf, connect } = system,
): Promise<net.Socket> {
  return new Promise((resolve, reject) => {
    const attempts = new Set<net.Socket>();
    const failures: NodeJS.ErrnoException[] = [];
    let timer: NodeJS.Timeout | undefined;
    let isOver = false;
    const end = (outcome: net.Socket | Error): void => {
      isOver = true;
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
      for (const socket of attempts) if (socket !== outcome) socket.destroy();
      if (outcome instanceof net.Socket) resolve(outcome);
      else reject(outcome);
    };
    const abort = (): void => end(abortReason(signal));
    const tryNext = (waiting: DialTarget[]): void => {
      if (isOver) return;
      clearTimeout(timer);
      const next = waiting.shift();
      if (next === undefined)
        return attempts.size === 0 ? end(mostInformative(failures)) : undefined;
      const socket = connect(next);
      attempts.add(socket);
      socket.once("connect", () => {
        end(socket.setNoDelay(true).setKeepAlive(true, tcpKeepAliveMs));
      });
      socket.once("error", (error) => {
        attempts.delete(socket);
        failures.push(error);
        tryNext(waiting);
      });
      if (waiting.length > 0) timer = setTimeout(tryNext, attemptDelayMs, waiting);
    };
    if (signal?.aborted) return abort();
    if (isName(target)) {
      addressesOf(target.host)
        .then((all) => tryNext(interleaveFamilies(all).map((host) => ({ ...target, host }))))
        .catch(end);
    } else tryNext([target]);
    signal?.addEventListener("abort", abort, { once: true });
  });
}

export function abortReason(signal: AbortSignal | undefined): Error {
  return signal?.reason instanceof Error ? signal.reason : new Error("connecting was given up");
}

/** Has an agent of node:http or node:https reach names by `dial`, within `timeoutMs` or until it is destroyed. */
export function withDial<Kind extends Agent>(agent: Kind, timeoutMs: number): Kind {
  const { createConnection, destroy, protocol } = agent as Kind & AgentHooks;
  const dialling = new Set<AbortController>();
  const hooks: Omit<AgentHooks, "protocol"> = {
    createConnection(options, done) {
      if (!isName(options)) return createConnection.call(agent, options);
      const { host, port, localAddress } = options;
      const attempt = new AbortController();
      const onTimeout = () => attempt.abort(new Error(`no connection within ${timeoutMs} ms`));
      const timer = setTimeout(onTimeout, timeoutMs).unref();
      dialling.add(attempt);
      const secure = (socket: net.Socket) => createConnection.call(agent, { ...options, socket });
      void dial({ host, port, localAddress }, attempt.signal)
        .then((socket) => (protocol === "https:" ? wrapOrClose(socket, secure) : socket))
        .then((socket) => done?.(null, socket), done)
        .finally(() => {
          clearTimeout(timer);
          dialling.delete(attempt);
        });
      return undefined;
    },
    destroy() {
      for (const attempt of dialling) attempt.abort();
      destroy.call(agent);
    },
  };
  return Object.assign(agent, hooks);
}

interface AgentHooks {
  readonly protocol: string;
  createConnection(
    options: DialTarget & { readonly socket?: net.Socket },
    done?: (error: Error | null, socket?: net.Socket) => void,
  ): net.Socket | undefined;
  destroy(): void;
}

/** TLS finds fault with its keys only when the socket is open already. */
export function wrapOrClose<T>(socket: net.Socket, wrap: (socket: net.Socket) => T): T {
  try {
    return wrap(socket);
  } catch (error) {
    socket.destroy();
    throw error;
  }
}

function isName(target: DialTarget): target is net.TcpNetConnectOpts & { host: string } {
  const { path, host } = target as Partial<net.TcpNetConnectOpts & net.IpcNetConnectOpts>;
  return !path && !!host && net.isIP(host) === 0;
}

/** IPv6 and IPv4 alternate, so that a family without a route costs one head start only. */
function interleaveFamilies(addresses: readonly string[]): string[] {
  const seen = { 4: 0, 6: 0 };
  return [...new Set(addresses)]
    .map((address) => ({ address, turn: seen[address.includes(":") ? 6 : 4]++ }))
    .sort((a, b) => a.turn - b.turn)
    .map(({ address }) => address);
}

/** "Refused" at one address says more than that this machine has no way to the other. */
function mostInformative(failures: readonly NodeJS.ErrnoException[]): Error {
  const noRoute = /^(ENETUNREACH|EADDRNOTAVAIL|EAFNOSUPPORT|EINVAL)$/;
  const informative = failures.find(({ code }) => !noRoute.test(code ?? ""));
  return informative ?? failures[0] ?? new Error("the name has no address");
}
