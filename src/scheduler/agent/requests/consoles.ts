// Accepts the consoles of one agent. console/connect-console.ts describes the design.

import { errorText } from "../../../base/error-text.ts";
import { isLocalHost } from "../../../io/net/ip-address.ts";
import { acceptWithKey, createKeyExchange } from "../../../io/net/psk-tls.ts";
import type { ConsoleReply, ConsoleRequest } from "../../shared/model/console.ts";
import { appOf, consoleSlotPrefix } from "../../shared/model/names.ts";
import { ConsoleChannel } from "../../shared/protocols/console-channel.ts";
import { relayThroughStore } from "../../shared/protocols/store-relay.ts";
import type { EventWriter } from "../../shared/store/event-writer.ts";
import type { AssignmentsOptions } from "../assignment/assignments.ts";
import type { PortAllocator } from "../instance/port-allocator.ts";
import { type ConsoleDependencies, runConsole } from "./run-console.ts";

export interface ConsolesDependencies extends ConsoleDependencies {
  readonly events: EventWriter;
  readonly createPorts: () => PortAllocator;
  readonly findHost: () => Promise<string>;
}

const maxConsolesPerApp = 64;

export class Consoles {
  readonly #options: AssignmentsOptions;
  readonly #dependencies: ConsolesDependencies;
  /** The consoles that are expected or open, as "APP/NUMBER". */
  readonly #ids = new Set<string>();
  readonly #channels = new Set<ConsoleChannel>();

  constructor(options: AssignmentsOptions, dependencies: ConsolesDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
  }

  /** Resolves once the client can connect. The console then continues in the background. */
  accept(request: ConsoleRequest): Promise<ConsoleReply> {
    const app = appOf(request.worker);
    let number = 0;
    while (this.#ids.has(`${app}/${number}`)) number++;
    const id = `${app}/${number}`;
    return new Promise((reply) => {
      const refuse = (why: string) =>
        reply({ refusal: `Cannot run the command on agent "${this.#options.agent}": ${why}` });
      if (number === maxConsolesPerApp) return refuse(`${app} already runs ${number} commands`);
      this.#ids.add(id);
      this.#serve(request, consoleSlotPrefix + number, reply)
        .catch((error) => refuse(errorText(error)))
        .finally(() => this.#ids.delete(id));
    });
  }

  /** Hangs up. The commands do not need this process in order to be killed in time. */
  close(): void {
    for (const channel of this.#channels) channel[Symbol.dispose]();
  }

  async #serve(request: ConsoleRequest, slot: string, reply: (reply: ConsoleReply) => void) {
    const { store, clock, log, events, createPorts, findHost } = this.#dependencies;
    const { publicKey, keyWith } = createKeyExchange();
    const [host, ports] = [await findHost(), createPorts()];
    const relay = request.relay && relayThroughStore(store, request.relay, "agent");
    try {
      const { port = 0 } = relay ? {} : await ports.assign(["port"]);
      // The advertised host may be a name, or an address behind NAT.
      const local = isLocalHost(host) ? host : host.includes(":") ? "::" : "0.0.0.0";
      const key = keyWith(request.publicKey);
      const { accepted } = await acceptWithKey(relay ?? { host: local, port }, key);
      reply({ publicKey, host, port });
      const socket = await accepted;
      if (!socket) return;
      using channel = new ConsoleChannel(socket, clock);
      const { agent } = this.#options;
      const message = `${request.by} runs a command in ${request.worker} on agent ${agent}`;
      log.info(message);
      void events.write([{ kind: "console", worker: request.worker, agent, message }]);
      this.#channels.add(channel);
      await runConsole(channel, { ...this.#options, request, slot }, this.#dependencies);
      this.#channels.delete(channel);
    } finally {
      ports.release();
      relay?.destroy();
    }
  }
}
