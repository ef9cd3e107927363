// Connects servers and clients within one process, for tests and for modules that may later become
// separate services. Messages still pass through their codec, so code that works here also works
// over a network.

import { Status, StatusError } from "../../base/status.ts";
import type { HandlerTable, Served } from "../server/handler-table.ts";

/** The table of services that LocalServers and LocalClients share. */
export class LocalServices {
  readonly #tables = new Map<string, HandlerTable[]>();

  /** @deprecated Use `start` of a LocalServer. */
  add(table: HandlerTable): void {
    for (const { name } of table.contracts) {
      this.#tables.set(name, [...(this.#tables.get(name) ?? []), table]);
    }
  }

  /** @deprecated Use `stop` of a LocalServer. */
  delete(table: HandlerTable): void {
    for (const { name } of table.contracts) {
      const left = (this.#tables.get(name) ?? []).filter((other) => other !== table);
      if (left.length > 0) this.#tables.set(name, left);
      else this.#tables.delete(name);
    }
  }

  /**
   * Finds an endpoint on the most recently started server.
   *
   * @deprecated Use a LocalClient.
   */
  find(
    service: string,
    endpoint: string,
  ): {
    /** All handlers of the server that was found. */
    readonly table: HandlerTable;
    /** An endpoint together with its handler. */
    readonly served: Served;
  } {
    const table = this.#tables.get(service)?.at(-1);
    if (table === undefined) {
      const names = [...this.#tables.keys()].sort().join(", ") || "none";
      const text = `The service ${service} is not served in this process. Available services: ${names}`;
      throw new StatusError(Status.NOT_FOUND, text, { notExecuted: true });
    }
    const served = table.find(service, endpoint);
    if (served !== undefined) return { table, served };
    throw new StatusError(Status.UNIMPLEMENTED, `${service} has no endpoint ${endpoint}`);
  }
}
