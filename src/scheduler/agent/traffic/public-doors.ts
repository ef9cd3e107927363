// Follows the public addresses of the servers of `portal setup`, for forwarder/detour.ts. They must be
// known in advance, because a server that needs them cannot reach the store.

import { type HostPort, hostOf } from "../../../base/text/address.ts";
import { LiveView } from "../../../client/watch/live-view.ts";
import type { EndpointRecord } from "../../shared/model/endpoint-records.ts";
import { serverKeys } from "../../shared/model/keys.ts";
import { serversIn } from "../../shared/store/server-records.ts";
import type { StoreDependencies } from "../../shared/store/store.ts";

export class PublicDoors {
  readonly #view: LiveView;
  /** The front doors by the private address of their server. */
  readonly #doors = new Map<string, HostPort>();

  /** All servers serve HTTP on the same `port`. */
  constructor(port: number, dependencies: StoreDependencies & { readonly onChange: () => void }) {
    const onChange = () => {
      this.#doors.clear();
      const servers = serversIn([...this.#view.under(serverKeys.records).values()]);
      for (const { address, publicAddress, isRemoved } of servers) {
        const host = hostOf(publicAddress);
        if (!isRemoved && host !== address) this.#doors.set(address, { host, port });
      }
      dependencies.onChange();
    };
    this.#view = new LiveView({ prefixes: [serverKeys.records], onChange }, dependencies);
  }

  /** Adds the detour to the record of an instance that has one. */
  withDetour(record: EndpointRecord | undefined): EndpointRecord | undefined {
    const detour = record?.tunnel && record.site?.domains?.length && this.#doors.get(record.host);
    return record && detour ? { ...record, detour } : record;
  }

  close(): Promise<void> {
    return this.#view.close();
  }
}
