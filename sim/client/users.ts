// Enables authentication in a simulated cluster.

import type { Client } from "../../src/client/index.ts";

/** These users may read and write every key, but lack the root role. */
export const users = ["ada", "bob"].map((name) => ({ name, password: `${name}'s password` }));

export async function enableUsers({ auth }: Client): Promise<void> {
  await auth.roleAdd("all");
  await auth.roleGrantPermission("all", "readwrite", { prefix: "" });
  for (const { name, password } of [...users, { name: "root", password: "root" }]) {
    await auth.userAdd(name, { password });
    await auth.userGrantRole(name, name === "root" ? "root" : "all");
  }
  await auth.enable();
}
