// A worker's connection to its agent over a Unix socket. It reconnects when the agent restarts, and
// then resends the worker's readiness and progress. It never keeps the process alive and never
// throws, because a worker can run without it.

import type { Duplex } from "node:stream";
import { StringDecoder } from "node:string_decoder";
import { Backoff } from "../../base/async/backoff.ts";
import { parseJsonObject } from "../../base/encoding/try-parse-json.ts";
import type { Network } from "../../io/net/network.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import type {
  AgentMessage,
  ReloadRequest,
  WorkerMessage,
} from "../shared/protocols/worker-messages.ts";

export interface AgentLink {
  /** Sends a message. Readiness and the latest progress are sent again after a reconnect. */
  send(message: WorkerMessage): void;
  /** Registers a listener for the agent's messages, and connects if necessary. */
  listen(listener: (message: AgentMessage) => void): void;
}

/**
 * Minimum interval between progress messages, because a worker may report every iteration of a
 * loop.
 */
const progressMs = 100;
const maxLine = 1024 * 1024;

export class SocketLink implements AgentLink {
  readonly #path: string;
  readonly #network: Network;
  readonly #clock: Clock;
  readonly #listeners: ((message: AgentMessage) => void)[] = [];
  #onReload: ((request: ReloadRequest) => void) | undefined;
  #socket: Duplex | undefined;
  #state: "idle" | "connecting" | "waiting" | "connected" = "idle";
  readonly #retries = new Backoff({ initialMs: 100, maxMs: 5_000 });
  #isReady = false;
  #progress: WorkerMessage | undefined;
  #progressTimer: Timer | undefined;
  #rest = "";

  constructor(path: string, dependencies: { readonly network: Network; readonly clock: Clock }) {
    this.#path = path;
    this.#network = dependencies.network;
    this.#clock = dependencies.clock;
  }

  send(message: WorkerMessage): void {
    if (message.type === "ready") this.#isReady = true;
    if (message.type === "progress") return this.#keepProgress(message);
    this.#write(message);
  }

  listen(listener: (message: AgentMessage) => void): void {
    this.#listeners.push(listener);
    this.#connect();
  }

  /** Registers the listener of a cluster's primary process, and connects if necessary. */
  listenForReloads(listener: (request: ReloadRequest) => void): void {
    this.#onReload = listener;
    this.#connect();
  }

  #keepProgress(message: WorkerMessage): void {
    this.#progress = { ...this.#progress, ...message };
    if (this.#progressTimer !== undefined) return;
    this.#write(this.#progress);
    const sent = this.#progress;
    const again = (): void => {
      this.#progressTimer = undefined;
      if (this.#progress !== undefined && this.#progress !== sent)
        this.#keepProgress(this.#progress);
    };
    this.#progressTimer = this.#clock.setTimer(progressMs, again, { unref: true });
  }

  #write(message: WorkerMessage): void {
    const socket = this.#socket;
    if (socket === undefined) return this.#connect();
    // The agent is not reading. Reconnect, which resends the current state.
    if (socket.writableLength > maxLine) socket.destroy();
    else socket.write(`${JSON.stringify(message)}\n`);
  }

  #connect(): void {
    if (this.#state !== "idle") return;
    this.#state = "connecting";
    this.#network.connect({ path: this.#path }).then(
      (connection) => this.#begin(connection.handOver(Buffer.alloc(0))),
      () => this.#retry(),
    );
  }

  #begin(socket: Duplex & { unref?(): unknown }): void {
    this.#state = "connected";
    this.#socket = socket;
    this.#retries.reset();
    this.#rest = "";
    socket.unref?.();
    socket.on("error", () => undefined);
    socket.on("close", () => {
      this.#socket = undefined;
      this.#retry();
    });
    socket.on("end", () => socket.end());
    // A chunk may end in the middle of a UTF-8 character.
    const decoder = new StringDecoder();
    socket.on("data", (chunk: Buffer) => this.#read(decoder.write(chunk)));
    socket.resume();
    // On Windows, the agent sends reloads only to clients that have shown that they may write.
    if (this.#onReload) socket.write("\n");
    if (this.#isReady) this.#write({ type: "ready" });
    if (this.#progress !== undefined) this.#write(this.#progress);
  }

  #retry(): void {
    this.#state = "waiting";
    const again = (): void => {
      this.#state = "idle";
      this.#connect();
    };
    this.#clock.setTimer(this.#retries.nextDelayMs(), again, { unref: true });
  }

  #read(text: string): void {
    const lines = (this.#rest + text).split("\n");
    this.#rest = lines.pop() ?? "";
    if (this.#rest.length > maxLine) this.#socket?.destroy();
    for (const line of lines) {
      const message = parseMessage(line);
      if (message?.type === "reload") this.#onReload?.(message);
      else if (message !== undefined) for (const listener of this.#listeners) listener(message);
    }
  }
}

/**
 * Parses a message from the agent. Returns undefined for invalid messages and for types from a
 * newer release.
 */
function parseMessage(line: string): AgentMessage | ReloadRequest | undefined {
  const message = parseJsonObject(line) as AgentMessage | ReloadRequest | undefined;
  if (message === undefined) return undefined;
  if (message.type === "reload") return message;
  if (message.type === "stopping") return Number.isFinite(message.graceMs) ? message : undefined;
  return message.type === "configuration" && typeof message.values === "object"
    ? message
    : undefined;
}
