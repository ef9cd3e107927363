// The location, credentials and key of the backups. They are in the store, so every server has the
// same ones, whenever it joins. Like Transfer's identity, they are under a prefix that no worker or
// deploy token can name.

import { randomBytes } from "node:crypto";
import { resolve } from "node:path";
import { UsageError } from "../../base/operation-error.ts";
import { prefixes } from "../../scheduler/model/keys.ts";
import { textOf } from "../../scheduler/store/record.ts";
import { putJson, type Store } from "../../scheduler/store/store.ts";
import { isS3Url, parseS3Url } from "../backup/s3/s3-url.ts";
import { Repository, type RepositoryOptions } from "./repository.ts";

export type Destination = Pick<RepositoryOptions, "location" | "variables">;

export const destinationKey = "secrets/.backup/destination";
const encryptionKey = "secrets/.backup/key";

/**
 * Converts a directory or an S3 URL. The credentials must be explicit, because a timer cannot use
 * the caller's profile. `requireSecret` returns the value of such a variable.
 */
export async function destinationOf(
  location: string,
  env: Readonly<Record<string, string | undefined>>,
  requireSecret: (name: string) => Promise<string>,
): Promise<Destination> {
  if (!isS3Url(location)) {
    // Other text is probably one of restic's own addresses, such as sftp:host:/path.
    if (!/^\.{0,2}\//.test(location))
      throw new UsageError(`"${location}" is neither s3://bucket/prefix nor a path such as /mnt/x`);
    return { location: resolve(location), variables: { RESTIC_REPOSITORY: resolve(location) } };
  }
  const { bucket, key } = parseS3Url(location);
  const endpoint = env.AWS_ENDPOINT_URL_S3 || env.AWS_ENDPOINT_URL || "https://s3.amazonaws.com";
  if (!/^https?:\/\/[^/@\s]+\/?$/.test(endpoint))
    throw new UsageError("AWS_ENDPOINT_URL must have the form https://host or https://host:port");
  const path = [bucket, ...key.split("/")].map(encodeURIComponent).join("/");
  const variables = {
    RESTIC_REPOSITORY: `s3:${endpoint.replace(/\/$/, "")}/${path}`,
    AWS_DEFAULT_REGION: env.AWS_REGION || env.AWS_DEFAULT_REGION || "",
    AWS_ACCESS_KEY_ID: await requireSecret("AWS_ACCESS_KEY_ID"),
    AWS_SECRET_ACCESS_KEY: await requireSecret("AWS_SECRET_ACCESS_KEY"),
  };
  return { location, variables };
}

/** Returns undefined if backups are off. */
export async function openRepository(store: Store, cacheFolder: string) {
  const [destination, key] = [await read(store, destinationKey), await read(store, encryptionKey)];
  if (destination === undefined || key === undefined) return undefined;
  return new Repository({ ...(JSON.parse(destination) as Destination), key, cacheFolder });
}

/**
 * Returns the key, which never changes. It is stored before it encrypts anything, and the
 * destination only after it has worked. A failed call therefore leaves the present backups running.
 */
export async function enableBackups(store: Store, destination: Destination, cacheFolder: string) {
  const generated = { put: encryptionKey, value: randomBytes(20).toString("hex") };
  await store.commit([{ missing: encryptionKey }], [generated]);
  const key = (await read(store, encryptionKey)) as string;
  await new Repository({ ...destination, key, cacheFolder }).create();
  await store.commit([], [putJson(destinationKey, destination)]);
  return key;
}

/** Keeps the key, so that the same repository can be used again. */
export async function disableBackups(store: Store): Promise<undefined> {
  await store.commit([], [{ delete: destinationKey }]);
  for (const { key } of (await store.read([prefixes.backups])).entries)
    await store.commit([], [{ delete: key }]);
}

async function read(store: Store, key: string): Promise<string | undefined> {
  return (await store.readKeys([key])).entries.map(textOf)[0];
}
