// Multicast DNS packets, in and out. Of bonjour-service it uses the layer that sends and receives: its own list of services
// grows without a bound, keeps the dead for hours, and forgets the living when one of them goes.

import type { EventEmitter } from "node:events";
import { Server } from "bonjour-service/dist/lib/mdns-server.js";
import { Status, StatusError } from "../../base/status.ts";
import { createMulticastSocket } from "../../io/net/multicast-socket.ts";

export interface MdnsOptions {
  /**
   * The address of the one network interface to use; with 127.0.0.1 nothing leaves this machine, and nothing comes in. Default: all
   * interfaces.
   */
  readonly interface?: string;
  /** Default 5353, the port of multicast DNS. */
  readonly port?: number;
}

/** A resource record, as far as it is used here. */
export interface DnsRecord {
  readonly name: string;
  readonly type: string;
  readonly ttl: number;
  readonly data: unknown;
}

export interface MdnsHandler {
  /** Names that somebody asks for. */
  onQuery(names: readonly string[]): void;
  onRecords(records: readonly DnsRecord[]): void;
}

interface Packet {
  readonly questions: readonly { readonly name: string }[];
  readonly answers: readonly DnsRecord[];
  readonly additionals: readonly DnsRecord[];
}

type Sent = (error?: Error | null) => void;

/** What multicast-dns gives, which has no types of its own. */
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

  /** Rejects with UNAVAILABLE where there is no multicast. */
  static open(options: MdnsOptions, handler: MdnsHandler): Promise<MdnsSocket> {
    const { interface: only, port = 5353 } = options;
    // Bound to the interface's own address, a socket would not be given what is sent to the group.
    const onlyOne = only === undefined ? {} : { interface: only, bind: "0.0.0.0" };
    const isLocal = only?.startsWith("127.") ?? false;
    return new Promise((resolve, reject) => {
      const socket = createMulticastSocket();
      const settings = { port, socket, ...onlyOne };
      // Nobody asks that server for anything, so it has no errors of its own.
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
      // Damaged packets, and interfaces that do not take multicast.
      multicast.on("warning", (error: Error) => {
        reason = error.message;
      });
      multicast.on("error", (error: Error) => fail(error.message));
      multicast.on("ready", () => {
        if (hasGroup) resolve(new MdnsSocket(multicast));
        else fail(reason || "no network interface takes part in it");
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

  /** Asks everybody for their records of this name; they answer everybody. */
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
