// The entry point `portal-kv/unstorage`, a driver for unstorage.

import type { Bytes } from "../client/bytes.ts";
import type { KeyspaceClient } from "../client/keyspace-client.ts";
import { adapterRules, ExpiringKeys, mapInGroups } from "./expiring-keys.ts";

export interface PortalDriverOptions {
  /** The time to live of an item that is set without `ttl`. By default, it does not expire. */
  readonly ttlMs?: number;
}

const rules = adapterRules({});

/**
 * Returns a driver that stores items under `unstorage/`. It never closes the client.
 *
 * ```ts
 * const storage = createStorage({ driver: portalDriver(client) });
 * ```
 */
export function portalDriver(client: KeyspaceClient, options: PortalDriverOptions = {}) {
  const keys = new ExpiringKeys(client, "unstorage/");
  const defaultMs = rules.read(options)?.ttlMs ?? Number.POSITIVE_INFINITY;
  // unstorage's `ttl` is in seconds, and 0 means no expiry.
  const setItem = (key: string, value: Bytes, given?: { readonly ttl?: number }) => {
    const ttlMs = 1000 * (given?.ttl ?? defaultMs / 1000);
    return keys.set(key, value, ttlMs === 0 ? Number.POSITIVE_INFINITY : ttlMs);
  };
  const getItem = async (key: string) => (await keys.get(key))?.value.toString() ?? null;
  return {
    name: "portal",
    flags: { ttl: true },
    hasItem: async (key: string) => (await keys.get(key)) !== undefined,
    getItem,
    getItems: (items: { key: string }[]) =>
      mapInGroups(items, async ({ key }) => ({ key, value: await getItem(key) })),
    // The copy keeps the rest of the network buffer out of the result's `buffer`.
    getItemRaw: async (key: string): Promise<Buffer | null> => {
      const item = await keys.get(key);
      return item ? Buffer.from(new Uint8Array(item.value).buffer) : null;
    },
    setItem,
    async setItems(items: { key: string; value: string; options?: { readonly ttl?: number } }[]) {
      await mapInGroups(items, (item) => setItem(item.key, item.value, item.options));
    },
    setItemRaw: setItem,
    removeItem: async (key: string) => void (await keys.delete(key)),
    clear: (base?: string) => keys.clear(base),
    async getKeys(base = "") {
      const found: string[] = [];
      for await (const [key] of keys.entries(base)) found.push(base + key);
      return found;
    },
  };
}
