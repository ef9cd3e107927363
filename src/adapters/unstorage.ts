// The entry point `portal-kv/unstorage`, a driver for unstorage.

import type { Bytes } from "../client/bytes.ts";
import type { KeyspaceClient } from "../client/keyspace-client.ts";
import { adapterRules, ExpiringKeys, mapInGroups } from "./expiring-keys.ts";

/** Controls when the items of `portalDriver` expire. */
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
  const setItem = (
    key: string,
    value: Bytes,
    given?: {
      /** The time to live in seconds, or 0 for no expiry. Defaults to the driver's `ttlMs`. */
      readonly ttl?: number;
    },
  ) => {
    const ttlMs = 1000 * (given?.ttl ?? defaultMs / 1000);
    return keys.set(key, value, ttlMs === 0 ? Number.POSITIVE_INFINITY : ttlMs);
  };
  const getItem = async (key: string) => (await keys.get(key))?.value.toString() ?? null;
  return {
    /** Always "portal". */
    name: "portal",
    /** The optional features that the driver announces to unstorage. */
    flags: {
      /** Always true, because the driver expires items itself. */
      ttl: true,
    },
    /** Resolves to true if the key exists and has not expired. */
    hasItem: async (key: string) => (await keys.get(key)) !== undefined,
    /** Reads an item as text. Resolves to null if it is missing or has expired. */
    getItem,
    /** Calls `getItem` for each key, and returns the results in the same order. */
    getItems: (
      items: {
        /** The item's key, without the driver's prefix. */
        key: string;
      }[],
    ) =>
      mapInGroups(items, async ({ key }) => ({
        /** The item's key, without the driver's prefix. */
        key,
        /** The item's text, or null if it is missing. */
        value: await getItem(key),
      })),
    // The copy keeps the rest of the network buffer out of the result's `buffer`.
    /** Like `getItem`, but resolves to a copy of the stored bytes. */
    getItemRaw: async (key: string): Promise<Buffer | null> => {
      const item = await keys.get(key);
      return item ? Buffer.from(new Uint8Array(item.value).buffer) : null;
    },
    /** Stores an item, replacing its value and its expiry. */
    setItem,
    /** Calls `setItem` for each item. The items are not written atomically. */
    async setItems(
      items: {
        /** The item's key, without the driver's prefix. */
        key: string;
        /** The value, already serialized. */
        value: string;
        /** The settings of this item alone. */
        options?: {
          /** The time to live in seconds, or 0 for no expiry. Defaults to the driver's `ttlMs`. */
          readonly ttl?: number;
        };
      }[],
    ) {
      await mapInGroups(items, (item) => setItem(item.key, item.value, item.options));
    },
    /** The same as `setItem`, which stores bytes unchanged. */
    setItemRaw: (
      key: string,
      value: Bytes,
      given?: {
        /** The time to live in seconds, as in `setItem`. */
        readonly ttl?: number;
      },
    ) => setItem(key, value, given),
    /** Deletes an item, if it exists. */
    removeItem: async (key: string) => void (await keys.delete(key)),
    /** Deletes all items, or those whose key starts with `base`. */
    clear: (base?: string) => keys.clear(base),
    /** Lists all keys, or those that start with `base`. */
    async getKeys(base = "") {
      const found: string[] = [];
      for await (const [key] of keys.entries(base)) found.push(base + key);
      return found;
    },
  };
}
