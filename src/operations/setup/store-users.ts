// Creates the store's users for the services and enables authentication. Other users keep their
// passwords and roles.

import type { Client } from "../../client/client.ts";
import { allKeys } from "../../client/kv/key-range.ts";
import type { SettingsFile } from "./settings-file.ts";

export interface Login {
  readonly name: string;
  readonly password: string;
}

export interface StoreUser extends Login {
  readonly isRoot: boolean;
}

/** Workers may take secrets from any key and publish to any key, so the role covers all of them. */
const schedulerRole = "portal-scheduler";

/** Completes whatever an earlier call has left undone. */
export async function ensureStoreUsers(
  client: Client,
  wanted: readonly StoreUser[],
): Promise<void> {
  const { auth } = client;
  const [{ users }, { roles }] = await Promise.all([auth.userList(), auth.roleList()]);
  for (const role of ["root", schedulerRole]) if (!roles.includes(role)) await auth.roleAdd(role);
  if ((await auth.roleGet(schedulerRole)).permissions.length === 0)
    await auth.roleGrantPermission(schedulerRole, "readwrite", allKeys);
  for (const user of wanted) {
    const { name, password, isRoot } = user;
    if (!users.includes(name)) await auth.userAdd(name, { password });
    else if (!(await canLogIn(client, user))) await auth.userChangePassword(name, password);
    if ((await auth.userGet(name)).roles.length === 0)
      await auth.userGrantRole(name, isRoot ? "root" : schedulerRole);
  }
  if ((await auth.status()).enabled) return;
  // The store requires a user of this name.
  if (!users.includes("root")) await auth.userAdd("root", { noPassword: true });
  await auth.userGrantRole("root", "root");
  await auth.enable();
}

/** Returns false also if authentication is disabled or the store is unreachable. */
export function canLogIn(client: Client, { name, password }: Login): Promise<boolean> {
  return client.auth.authenticate(name, password).then(Boolean, () => false);
}

export function loginOf(file: SettingsFile): Login {
  return { name: file.get("PORTAL_USER"), password: file.get("PORTAL_PASSWORD") };
}
