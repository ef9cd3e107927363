// Follows the peer records under one key prefix. Other keys under the prefix are not retained, so a
// user's data does not count against the view's size limit.

import type { Logger } from "../../base/log/logger.ts";
import { parseJson } from "../../client/bytes.ts";
import { ClientKeySource, type KeyspaceClient, LiveView } from "../../client/index.ts";
import type { Entry, KeyChange, KeySource } from "../../client/watch/key-source.ts";
import { parseTargets } from "../../rpc/grpc/target.ts";

interface PeerRecord {
  readonly address: string;
  /** True if the peer also reads the list under the library's prefix. */
  readonly readsBothLists?: boolean;
}

/** What a change of the list has done to this process's key. A deletion counts as "unchanged". */
export type OwnKeyChange = "unchanged" | "created" | "recreated";

interface PeerListOptions {
  readonly prefix: string;
  /** The address of this process. */
  readonly address: string;
  readonly onChange: (ownKey: OwnKeyChange) => void;
}

export class PeerList {
  readonly ready: Promise<void>;
  /** Becomes permanently true at the first key that is not a peer's record. */
  hasSeenOtherData = false;
  readonly #prefix: string;
  readonly #ownKey: string;
  readonly #client: KeyspaceClient;
  readonly #view: LiveView;

  constructor(
    options: PeerListOptions,
    { client, log }: { readonly client: KeyspaceClient; readonly log: Logger },
  ) {
    this.#prefix = options.prefix;
    this.#client = client;
    this.#ownKey = options.prefix + options.address;
    let createRevision = 0;
    const onChange = () => {
      const previous = createRevision;
      createRevision = this.#view.get(this.#ownKey)?.createRevision ?? previous;
      if (createRevision === previous) options.onChange("unchanged");
      else options.onChange(previous === 0 ? "created" : "recreated");
    };
    const store = this.#onlyPeers(new ClientKeySource(client));
    this.#view = new LiveView({ prefixes: [this.#prefix], onChange }, { store, log });
    this.ready = this.#view.ready;
  }

  get peers(): PeerRecord[] {
    const entries = [...this.#view.under(this.#prefix).values()];
    return entries.map(({ value }) => parseJson(value) as PeerRecord);
  }

  /** Waits until the list includes every change up to the last write of this process's key. */
  async catchUp(): Promise<void> {
    await this.#view.reaches((await this.#client.get(this.#ownKey))?.modRevision ?? 0);
  }

  close(): Promise<void> {
    return this.#view.close();
  }

  /** Presents a write of other data as a deletion, because it may have replaced a peer's record. */
  #onlyPeers(source: KeySource): KeySource {
    const accepts = ({ key, value }: Entry) => {
      const isPeer = isPeerRecord(key.slice(this.#prefix.length), value);
      this.hasSeenOtherData ||= !isPeer;
      return isPeer;
    };
    const filtered = ({ type, entry }: KeyChange): KeyChange => ({
      type: type === "put" && accepts(entry) ? "put" : "delete",
      entry,
    });
    return {
      async read(prefixes) {
        const { revision, entries } = await source.read(prefixes);
        return { revision, entries: entries.filter(accepts) };
      },
      async *watch(prefix, revision, signal) {
        for await (const batch of source.watch(prefix, revision, signal)) yield batch.map(filtered);
      },
    };
  }
}

/**
 * A peer's record repeats the address from its key. This excludes other programs' keys, and the peers
 * of a service such as "shop/eu" whose keys are also under "shop/".
 */
function isPeerRecord(address: string, value: Uint8Array): boolean {
  try {
    if ((parseJson(value) as { readonly address?: unknown }).address !== address) return false;
    return parseTargets(address).length > 0;
  } catch {
    return false;
  }
}
