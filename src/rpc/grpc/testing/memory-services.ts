// Servers without sockets, by address: what a channel connects to in tests that are about the channel.
// Together with a clock that the test moves, nothing in them depends on the machine's pace.

import { type StatusCode, statusName } from "../../../base/status.ts";
import { MemoryConnection } from "../../../io/net/memory-connection.ts";
import type { Connection, Network, NetworkConnectOptions } from "../../../io/net/network.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { ServerSession } from "../../http2/server-session.ts";
import type { Http2Session } from "../../http2/types.ts";
import { Channel, type ChannelDependencies, type ChannelOptions } from "../client/channel.ts";
import { GrpcServer } from "../server/server.ts";
import type { RawUnaryCall } from "../types.ts";

export type Answer = (call: RawUnaryCall, message: Buffer) => void;

export class MemoryServices implements Network {
  readonly clock = new ManualClock();
  /** Every attempt to connect, in order. */
  readonly connects: string[] = [];
  readonly #sessions = new Map<string, Http2Session[]>();
  readonly #servers = new Map<string, GrpcServer>();
  readonly #channels: Channel[] = [];
  /** The seed of what channels take for chance. */
  #random = 1;

  /** Serves "/t.T/Ask", which answers with the address when nothing else is said. */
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

  /** Connections end, and no new ones are to be had. */
  stop(address: string): void {
    this.#servers.delete(address);
    this.cut(address);
  }

  /** Ends the connections that are there. */
  cut(address: string): void {
    for (const session of this.#sessions.get(address) ?? []) session.destroy();
    this.#sessions.delete(address);
  }

  /** How many connections a server has. */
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
    const world = { clock: this.clock, network: this, random, environment: {}, ...dependencies };
    const channel = new Channel(target, options, world);
    this.#channels.push(channel);
    return channel;
  }

  async close(): Promise<void> {
    await Promise.all(this.#channels.splice(0).map((channel) => channel.close()));
    for (const address of [...this.#servers.keys()]) this.stop(address);
  }

  listen(): Promise<never> {
    return Promise.reject(new Error("use serve()"));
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

/** Resolves with the answer's text, or with the name of the status. */
export async function ask(channel: Channel, options = {}, text = ""): Promise<string> {
  try {
    return (await channel.rawUnary("/t.T/Ask", Buffer.from(text), options)).toString();
  } catch (error) {
    return statusName((error as { code: StatusCode }).code);
  }
}

/** Lets everything arrive that is under way in memory. */
export async function settle(): Promise<void> {
  for (let i = 0; i < 30; i++) await new Promise((resolve) => setImmediate(resolve));
}
