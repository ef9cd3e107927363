// Sends and receives multicast DNS packets. It uses only the packet layer of bonjour-service. That
// library's service list is unbounded, keeps dead services for hours, and drops live instances when
// one of them leaves.

import type { EventEmitter } from "node:events";
import { Server } from "bonjour-service/dist/lib/mdns-server.js";
import { Status, StatusError } from "../../base/status.ts";
import { createMulticastSocket } from "../../io/net/udp.ts";

/** Selects where multicast DNS packets are sent and received. */
export interface MdnsOptions {
  /**
   * The address of the network interface to use. With 127.0.0.1, traffic stays on this machine.
   * Default: all interfaces.
   */
  readonly interface?: string;
  /** The UDP port. Default 5353, the standard port for multicast DNS. */
  readonly port?: number;
}

/** The fields of a DNS resource record that this module uses. */
export interface DnsRecord {
  readonly name: string;
  readonly type: string;
  readonly ttl: number;
  readonly data: unknown;
}

export interface MdnsHandler {
  /** Called with the names in a received query. */
  onQuery(names: readonly string[]): void;
  onRecords(records: readonly DnsRecord[]): void;
}

interface Packet {
  readonly questions: readonly { readonly name: string }[];
  readonly answers: readonly DnsRecord[];
  readonly additionals: readonly DnsRecord[];
}

type Sent = (error?: Error | null) => void;

/** The interface of the multicast-dns package, which ships no types. */
interface Multicast extends EventEmitter {
  query(name: string, type: string, sent: Sent): void;
  respond(records: readonly DnsRecord[], sent: Sent): void;
  destroy(closed: () => void): void;
}

export class MdnsSocket {
  readonly #multicast: Multicast;

  private constructor(multicast: Multicast) {
    this.#multicast = multicast;
  }

  /** Opens the socket. Rejects with UNAVAILABLE if multicast is not available. */
  static open(options: MdnsOptions, handler: MdnsHandler): Promise<MdnsSocket> {
    const { interface: only, port = 5353 } = options;
    // A socket bound to the interface's own address would not receive multicast packets.
    const onlyOne = only === undefined ? {} : { interface: only, bind: "0.0.0.0" };
    const isLocal = only?.startsWith("127.") ?? false;
    return new Promise((resolve, reject) => {
      const socket = createMulticastSocket();
      const settings = { port, socket, ...onlyOne };
      // The error callback is unused, because nothing is published through this Server.
      const multicast = new Server(settings, () => undefined).mdns as Multicast;
      let hasGroup = false;
      let reason = "";
      const fail = (why: string) => {
        multicast.destroy(() => undefined);
        reject(noMulticast(why));
      };
      multicast.on("networkInterface", () => {
        hasGroup = true;
      });
      // Warnings report malformed packets and interfaces without multicast.
      multicast.on("warning", (error: Error) => {
        reason = error.message;
      });
      multicast.on("error", (error: Error) => fail(error.message));
      multicast.on("ready", () => {
        if (hasGroup) resolve(new MdnsSocket(multicast));
        else fail(reason || "no network interface supports multicast");
      });
      const isOurs = (sender: { readonly address: string }) =>
        !isLocal || sender.address.startsWith("127.");
      multicast.on("query", ({ questions }: Packet, sender) => {
        if (isOurs(sender)) handler.onQuery(questions.map(({ name }) => name));
      });
      multicast.on("response", ({ answers, additionals }: Packet, sender) => {
        if (isOurs(sender)) handler.onRecords([...answers, ...additionals]);
      });
    });
  }

  /** Multicasts a query for `name`. The responses are multicast too. */
  query(name: string): Promise<void> {
    return this.#send((sent) => this.#multicast.query(name, "PTR", sent));
  }

  announce(records: readonly DnsRecord[]): Promise<void> {
    return this.#send((sent) => this.#multicast.respond(records, sent));
  }

  close(): Promise<void> {
    return new Promise((resolve) => {
      this.#multicast.destroy(resolve);
    });
  }

  #send(send: (sent: Sent) => void): Promise<void> {
    return new Promise((resolve, reject) => {
      send((error) => {
        if (error) reject(noMulticast(error.message));
        else resolve();
      });
    });
  }
}

function noMulticast(reason: string): StatusError {
  const advice = "Connect this machine to a network with multicast, or use another registry";
  return new StatusError(
    Status.UNAVAILABLE,
    `Cannot find services by multicast DNS: ${reason}. ${advice}`,
  );
}
