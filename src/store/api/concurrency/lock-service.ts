// The Lock service: a mutex by name, held by a lease. A caller gets it when all keys that are older than its own are
// gone; a caller that goes away while it waits leaves no key behind.

import type { LockDefinition } from "../../../wire/generated/lock.ts";
import type { TypedHandlers } from "../service-handlers.ts";
import { CallerClient, headerOf, type LocalServer, unknown } from "./caller-client.ts";
import { waitInQueue } from "./wait-in-queue.ts";

type Handlers = TypedHandlers<typeof LockDefinition>;

export class LockService implements Handlers {
  readonly #server: LocalServer;

  constructor(server: LocalServer) {
    this.#server = server;
  }

  readonly lock: NonNullable<Handlers["lock"]> = async (request, call) => {
    const { seat, header } = await waitInQueue(this.#server, call, request);
    if (header === undefined) throw unknown("mutex: session is expired");
    return { header, key: seat.key };
  };

  readonly unlock: NonNullable<Handlers["unlock"]> = async ({ key }, call) => {
    const client = new CallerClient(this.#server, call);
    return { header: headerOf(await client.deleteRange({ key })) };
  };
}
