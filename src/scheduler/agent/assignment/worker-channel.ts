// The Unix socket, or the named pipe on Windows, on which an instance's processes talk to the agent, with one JSON object per line
// in both directions. Any client of the socket is trusted to be the instance, and a reload sends it
// the worker's secrets. Every user can read the socket's name in /proc/net/unix, so only its owner
// and mode protect it. It belongs to the instance's user, and no other user may ever write to it.
//
// Every user may open a named pipe, although only for reading. A reload therefore goes only to the
// clients of a pipe that have written to it.

import { createHash } from "node:crypto";
import { join } from "node:path";
import { z } from "zod";
import { tryParseJson } from "../../../base/encoding/try-parse-json.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import type {
  Connection,
  Network,
  NetworkListener,
  PrivateListenOptions,
} from "../../../io/net/network.ts";
import { platform } from "../../../io/platform/platform.ts";
import type {
  AgentMessage,
  ReloadRequest,
  WorkerMessage,
} from "../../shared/protocols/worker-messages.ts";

export interface ChannelOptions {
  /** Determines the socket's path, which stays the same when the agent restarts. */
  readonly name: string;
  /** The user that the processes run as. Default: the agent's user. */
  readonly user?: string | undefined;
  readonly onMessage: (message: WorkerMessage) => void;
}

export interface WorkerChannel {
  readonly path: string;
  /** Sends a message to all connected processes. */
  send(message: AgentMessage | ReloadRequest): void;
  /** Sends the configuration to all current and future connections. */
  configure(values: Readonly<Record<string, string>>): void;
  close(): Promise<void>;
}

export type OpenChannel = (options: ChannelOptions) => Promise<WorkerChannel>;

export interface ChannelDependencies {
  readonly network: Network;
  readonly disk: Disk;
  /** Default: whether the platform has named pipes. */
  readonly isReadableByAll?: boolean;
}

const messageSchema = z.union([
  z.object({ type: z.enum(["ready", "heartbeat"]) }),
  z.object({
    type: z.literal("progress"),
    value: z.number().min(0).max(1).optional(),
    text: z.string().max(1_000).optional(),
  }),
  z.object({
    type: z.literal("reload"),
    id: z.string().max(64),
    isOver: z.boolean(),
    problem: z.string().max(1_000).optional(),
  }),
]);

export const socketNameLength = 22;
const maxLineBytes = 64 * 1024;
const maxConnections = 64;
/**
 * Parsing one read of 65,536 empty lines would block the agent for seconds, and a few of them would
 * cost it its lease. Beyond this many lines in a read, only the last message of each type counts.
 */
const maxLinesPerRead = 8;
const quotedTypes = ['"ready"', '"heartbeat"', '"progress"', '"reload"'];
/** Maximum amount of output that is queued for a worker that does not read. */
const maxUnreadBytes = 1024 * 1024;

/**
 * Returns a function that opens sockets in `folder`, which comes from `socketFolder`. They belong to
 * the agent's user. `secret` keeps other users from creating a named pipe before the agent does.
 */
export function channelsIn(
  options: { readonly folder: string; readonly secret: string },
  dependencies: ChannelDependencies,
): OpenChannel {
  const pathOf = (name: string): string => {
    const digest = createHash("sha256").update(`${options.secret}\n${name}`).digest("base64url");
    return join(options.folder, digest.slice(0, socketNameLength));
  };
  return async (channel) => {
    const path = pathOf(channel.name);
    const open = new SocketChannel(path, channel, dependencies);
    await open.listen(dependencies.network);
    return open;
  };
}

class SocketChannel implements WorkerChannel {
  readonly path: string;
  readonly #options: ChannelOptions;
  readonly #disk: Disk;
  readonly #isReadableByAll: boolean;
  readonly #peers = new Set<ChannelConnection>();
  #listener: NetworkListener | undefined;
  #configuration: AgentMessage | undefined;

  constructor(path: string, options: ChannelOptions, dependencies: ChannelDependencies) {
    this.path = path;
    this.#options = options;
    this.#disk = dependencies.disk;
    this.#isReadableByAll = dependencies.isReadableByAll ?? platform.pipePrefix !== undefined;
  }

  async listen(network: Network): Promise<void> {
    // Remove any socket that a killed agent left behind.
    await this.#removeFile();
    const address: PrivateListenOptions = { path: this.path, isPrivate: true, exclusive: true };
    this.#listener = await network.listen(address, (connection) => {
      if (this.#peers.size >= maxConnections) return connection.destroy();
      const peer = new ChannelConnection(connection, {
        onMessage: this.#options.onMessage,
        onClose: () => this.#peers.delete(peer),
      });
      this.#peers.add(peer);
      if (this.#configuration !== undefined) peer.send(this.#configuration);
    });
  }

  send(message: AgentMessage | ReloadRequest): void {
    const needsProof = this.#isReadableByAll && message.type === "reload";
    for (const peer of this.#peers) if (peer.hasWritten || !needsProof) peer.send(message);
  }

  configure(values: Readonly<Record<string, string>>): void {
    this.#configuration = { type: "configuration", values };
    this.send(this.#configuration);
  }

  async close(): Promise<void> {
    for (const peer of this.#peers) peer.close();
    await this.#listener?.close();
    await this.#removeFile();
  }

  async #removeFile(): Promise<void> {
    if (platform.pipePrefix === undefined) await this.#disk.remove(this.path);
  }
}

/**
 * One connection to a worker process. It is closed if the worker sends an overlong line or stops
 * reading. The worker may reconnect.
 */
class ChannelConnection {
  hasWritten = false;
  readonly #connection: Connection;
  readonly #onMessage: (message: WorkerMessage) => void;
  #rest = Buffer.alloc(0);
  #unread: Buffer[] = [];
  #unreadBytes = 0;
  #isWriting = false;

  constructor(
    connection: Connection,
    owner: { readonly onMessage: (message: WorkerMessage) => void; readonly onClose: () => void },
  ) {
    this.#connection = connection;
    this.#onMessage = owner.onMessage;
    connection.handler = {
      onData: (chunk) => this.#read(chunk),
      onWritable: () => {
        this.#isWriting = false;
        this.#write();
      },
      onEnd: () => connection.end(),
      onClose: owner.onClose,
    };
  }

  send(message: AgentMessage | ReloadRequest): void {
    const line = Buffer.from(`${JSON.stringify(message)}\n`);
    this.#unread.push(line);
    this.#unreadBytes += line.length;
    if (this.#unreadBytes > maxUnreadBytes) this.close();
    else this.#write();
  }

  close(): void {
    this.#unread = [];
    this.#connection.destroy();
  }

  #write(): void {
    while (!this.#isWriting) {
      const line = this.#unread.shift();
      if (line === undefined) return;
      this.#unreadBytes -= line.length;
      this.#isWriting = !this.#connection.write(line);
    }
  }

  #read(chunk: Buffer): void {
    this.hasWritten = true;
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    const end = bytes.lastIndexOf(10) + 1;
    for (const line of selectLines(bytes.toString("utf8", 0, end))) {
      const message = parseMessage(line);
      if (message !== undefined) this.#onMessage(message);
    }
    if (bytes.length - end > maxLineBytes) return this.close();
    // Copy the remainder, because a slice would keep the whole chunk in memory.
    this.#rest = Buffer.from(bytes.subarray(end));
  }
}

/** Returns the lines to parse. See `maxLinesPerRead`. */
function selectLines(text: string): string[] {
  const first = text.split("\n", maxLinesPerRead);
  const from = first.join("\n").length;
  const last = quotedTypes.map((type) => text.lastIndexOf(type)).filter((at) => at > from);
  const lineAt = (at: number) => text.slice(text.lastIndexOf("\n", at), text.indexOf("\n", at));
  return [...first.filter(Boolean), ...last.map(lineAt)];
}

function parseMessage(line: string): WorkerMessage | undefined {
  // The types differ only in that zod's optional fields also allow an explicit undefined.
  return messageSchema.safeParse(tryParseJson(line)).data as WorkerMessage | undefined;
}
