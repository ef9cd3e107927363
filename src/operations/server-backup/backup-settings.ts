// The location, credentials and key of the backups. They are in the store, so every server has the
// same ones, whenever it joins. Like Transfer's identity, they are under a prefix that no worker or
// deploy token can name.

import { randomBytes } from "node:crypto";
import { existsSync, realpathSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { type OperationError, UsageError } from "../../base/operation-error.ts";
import type { Host } from "../../io/process/system-host.ts";
import { prefixes } from "../../scheduler/shared/model/keys.ts";
import { textOf } from "../../scheduler/shared/store/record.ts";
import { putJson, type Store } from "../../scheduler/shared/store/store.ts";
import { isS3Url, parseS3Url } from "../backup/s3/s3-url.ts";
import { setupFolder } from "../setup/layout.ts";
import { checkBackupPrograms } from "./backup-programs.ts";
import { Repository, type RepositoryOptions } from "./repository.ts";

export type Destination = Pick<RepositoryOptions, "location" | "variables">;

export interface BackupSettings extends Omit<RepositoryOptions, "cacheFolder"> {
  /** Stops only the writing, so that a trial can still restore the apps of other servers. */
  readonly isOff?: boolean;
}

/** The settings of the last backup. Removing the server deletes this directory. */
export const lastSettingsPath = `${setupFolder}/last-backup.json`;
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

/** Returns a warning if a directory would be lost with the server. Throws if it is in `agentFolder`. */
export function checkDirectory({ location }: Destination, agentFolder: string): string | undefined {
  if (isS3Url(location)) return undefined;
  const existing = (path: string): string =>
    existsSync(path) ? realpathSync(path) : existing(dirname(path));
  const own = existsSync(agentFolder) ? realpathSync(agentFolder) : agentFolder;
  if ([location, existing(location)].some((path) => `${path}/`.startsWith(`${own}/`)))
    throw new UsageError(`Cannot back up to ${location}: it is among the apps' own files`);
  const diskOf = (path: string) => statSync(existing(path)).dev;
  if (![own, "/"].map(diskOf).includes(diskOf(location))) return undefined;
  return `${location} is on this server's own disk, and would be lost with it. Check the path, and that the other disk is mounted.`;
}

/** Returns undefined if backups have never been on. */
export async function readSettings(store: Store): Promise<BackupSettings | undefined> {
  const [destination, key] = [await read(store, destinationKey), await read(store, encryptionKey)];
  return destination && key ? { ...JSON.parse(destination), key } : undefined;
}

/** Returns a warning if the cluster has backups on, and this server lacks the programs for them. */
export async function checkJoinedServer(store: Store, checkPrograms = checkBackupPrograms) {
  const settings = await readSettings(store);
  if (!settings || settings.isOff) return undefined;
  return checkPrograms().then(
    () => undefined,
    ({ message, hint }: OperationError) =>
      `this server's backups will fail. ${message}. To fix that, ${hint}.`,
  );
}

/**
 * Keeps a copy of what `load` reads from the store, and returns that copy with the error if `load`
 * fails. Kept data is most at risk just when the store has lost its quorum.
 */
export async function loadOrRecall<Settings>(
  host: Host,
  load: () => Promise<Settings | undefined>,
) {
  try {
    const settings = await load();
    // A full disk must not prevent the backup.
    await host.write(lastSettingsPath, JSON.stringify({ settings })).catch(() => {});
    return { settings };
  } catch (storeError) {
    const last: { settings?: Settings } = JSON.parse((await host.read(lastSettingsPath)) ?? "{}");
    if (!last.settings) throw storeError;
    return { settings: last.settings, storeError };
  }
}

/**
 * Returns the key, which never changes. It is stored before it encrypts anything, and the
 * destination only after it has worked. A failed call therefore leaves the present backups running.
 * The present location is never initialized again, because it is then probably a bare mount point.
 */
export async function enableBackups(store: Store, destination: Destination, cacheFolder: string) {
  const generated = { put: encryptionKey, value: randomBytes(20).toString("hex") };
  await store.commit([{ missing: encryptionKey }], [generated]);
  const key = (await read(store, encryptionKey)) as string;
  const present = (await readSettings(store))?.variables.RESTIC_REPOSITORY;
  const isNew = present !== destination.variables.RESTIC_REPOSITORY;
  await new Repository({ ...destination, key, cacheFolder }).open(isNew);
  await store.commit([], [putJson(destinationKey, destination)]);
  return key;
}

/** Restores keep reading from `source`, or else from the present location. */
export async function disableBackups(store: Store, source?: Destination): Promise<undefined> {
  const { location, variables } = source ?? (await readSettings(store)) ?? {};
  if (location)
    await store.commit([], [putJson(destinationKey, { location, variables, isOff: true })]);
  for (const { key } of (await store.read([prefixes.backups])).entries)
    await store.commit([], [{ delete: key }]);
}

async function read(store: Store, key: string): Promise<string | undefined> {
  return (await store.readKeys([key])).entries.map(textOf)[0];
}
