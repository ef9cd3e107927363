// Type declarations for servers.mjs.

export interface ServerOptions {
  /** Extra flags, appended after the common ones. Both servers accept etcd's flags. */
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /**
   * A data directory that outlives the server. The default is a temporary one that `stop()`
   * deletes.
   */
  readonly dataDir?: string;
  /** The client port. Set it together with `peerPort` to restart a server on the same ports. */
  readonly port?: number;
  readonly peerPort?: number;
  readonly readyTimeoutMs?: number;
  /** The Node binary that runs Portal. `command` replaces the whole command line instead. */
  readonly node?: string;
  readonly nodeFlags?: readonly string[];
  readonly command?: readonly string[];
}

export interface ExitResult {
  readonly status: number | null;
  readonly signal: NodeJS.Signals | null;
}

export interface Server {
  readonly name: string;
  readonly pid: number;
  readonly port: number;
  readonly peerPort: number;
  /** The host:port of the client URL. */
  readonly endpoint: string;
  readonly dataDir: string;
  readonly readyAfterMs: number;
  readonly output: string;
  readonly exited: Promise<ExitResult>;
  signal(name: NodeJS.Signals): void;
  kill(): Promise<ExitResult>;
  terminate(patienceMs?: number): Promise<ExitResult>;
  stop(): Promise<void>;
}

export class ServerStartError extends Error {
  readonly status: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly output: string;
}

/** Path of the bin/portal launcher. */
export const portalScript: string;
export const mainScript: string;
export function startPortal(options?: ServerOptions): Promise<Server>;
export function startEtcd(options: ServerOptions & { readonly binary: string }): Promise<Server>;
export function spawnServer(options: ServerOptions & { readonly name: string }): Server;
