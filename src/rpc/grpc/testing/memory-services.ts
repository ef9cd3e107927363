// An in-memory network of gRPC servers, for tests of channels. It uses no sockets and has a manual
// clock, so the tests do not depend on the machine's speed.

import { type StatusCode, statusName } from "../../../base/status.ts";
import { MemoryConnection } from "../../../io/net/memory-connection.ts";
import type { Connection, Network, NetworkConnectOptions } from "../../../io/net/network.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { ServerSession } from "../../http2/server-session.ts";
import type { Http2Session } from "../../http2/types.ts";
import { Channel, type ChannelDependencies, type ChannelOptions } from "../client/channel.ts";
import { GrpcServer } from "../server/server.ts";
import type { RawUnaryCall } from "../server-types.ts";

export type Answer = (call: RawUnaryCall, message: Buffer) => void;

export class MemoryServices implements Network {
  readonly clock = new ManualClock();
  /** The address of every connection attempt, in order. */
  readonly connects: string[] = [];
  readonly #sessions = new Map<string, Http2Session[]>();
  readonly #servers = new Map<string, GrpcServer>();
  readonly #channels: Channel[] = [];
  /** The state of the deterministic random number generator that the channels use. */
  #random = 1;

  /** Starts a server for "/t.T/Ask". By default, it responds with its own address. */
  serve(address: string, answer: Answer = (call) => answerText(call, address)): void {
    const server = new GrpcServer({}, { clock: this.clock });
    server.addRawUnary("/t.T/Ask", (call, message, start, end) =>
      answer(call, message.subarray(start, end)),
    );
    this.add(address, server);
  }

  add(address: string, server: GrpcServer): void {
    this.#servers.set(address, server);
  }

  /** Closes a server's connections and refuses new ones. */
  stop(address: string): void {
    this.#servers.delete(address);
    this.cut(address);
  }

  /** Destroys a server's current connections. The server still accepts new ones. */
  cut(address: string): void {
    for (const session of this.#sessions.get(address) ?? []) session.destroy();
    this.#sessions.delete(address);
  }

  /** Returns the number of open connections to a server. */
  connectionsOf(address: string): number {
    return (this.#sessions.get(address) ?? []).filter((session) => !session.closed).length;
  }

  open(
    target: string | readonly string[],
    options: ChannelOptions = {},
    dependencies: ChannelDependencies = {},
  ): Channel {
    const random = () => {
      this.#random = (this.#random * 48_271) % 0x7fff_ffff;
      return this.#random / 0x7fff_ffff;
    };
    const allDependencies = {
      clock: this.clock,
      network: this,
      random,
      environment: {},
      ...dependencies,
    };
    const channel = new Channel(target, options, allDependencies);
    this.#channels.push(channel);
    return channel;
  }

  async close(): Promise<void> {
    await Promise.all(this.#channels.splice(0).map((channel) => channel.close()));
    for (const address of [...this.#servers.keys()]) this.stop(address);
  }

  listen(): Promise<never> {
    return Promise.reject(new Error("MemoryServices cannot listen: use serve()"));
  }

  async connect({ host, port, path }: NetworkConnectOptions): Promise<Connection> {
    const address = path ?? `${host}:${port}`;
    this.connects.push(address);
    const server = this.#servers.get(address);
    if (server === undefined) throw new Error(`connect ECONNREFUSED ${address}`);
    const [ours, theirs] = MemoryConnection.pair();
    const session = new ServerSession(theirs, {
      ...server.sessionEvents,
      onStream: server.onStream,
    });
    server.onSession(session);
    this.#sessions.set(address, [...(this.#sessions.get(address) ?? []), session]);
    return ours;
  }
}

export function answerText(call: RawUnaryCall, text: string): void {
  const bytes = Buffer.from(text);
  call.reply(bytes, 0, bytes.length);
}

/** Calls "/t.T/Ask". Resolves with the response text, or with the status name if the call fails. */
export async function ask(channel: Channel, options = {}, text = ""): Promise<string> {
  try {
    return (await channel.rawUnary("/t.T/Ask", Buffer.from(text), options)).toString();
  } catch (error) {
    return statusName((error as { code: StatusCode }).code);
  }
}

/** Runs the event loop until the in-memory traffic has been delivered. */
export async function settle(): Promise<void> {
  for (let i = 0; i < 30; i++) await new Promise((resolve) => setImmediate(resolve));
}
