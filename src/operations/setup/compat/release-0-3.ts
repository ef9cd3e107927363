// Lets the servers and the join files of version 0.3.0 become part of a cluster.
//
// That version has one self-signed certificate, which the joined machines have pinned. Its join file
// holds the agents' password.

import { randomBytes, X509Certificate } from "node:crypto";
import { OperationError } from "../../../base/operation-error.ts";
import type { Client, ClientOptions } from "../../../client/client.ts";
import type { Host } from "../../../io/process/system-host.ts";
import { parseSystemdEnvFile } from "../../../scheduler/commands/import/env-file.ts";
import { serverKeys } from "../../../scheduler/shared/model/keys.ts";
import { ClientStore } from "../../../scheduler/shared/store/client-store.ts";
import { readServers } from "../../../scheduler/shared/store/server-records.ts";
import { certificatePath, keyPath, settingsPath, setupFolder, trustedPath } from "../layout.ts";
import type { SettingsFile } from "../settings-file.ts";

export const pinnedPath = `${setupFolder}/member.pem`;

/**
 * Reads the cluster's credentials with the login in a join file, or in the agent.env of a machine that
 * has joined with one. Returns undefined if the text is neither.
 */
export async function redeemJoinFile(
  text: string,
  host: Host,
  connect: (options: ClientOptions) => Client,
) {
  const variables = parseSystemdEnvFile(text);
  const { PORTAL_ENDPOINTS: endpoints, PORTAL_USER: name, PORTAL_PASSWORD: password } = variables;
  const ca = variables.CERTIFICATE ?? (await host.read(variables.PORTAL_CACERT ?? pinnedPath));
  if (!endpoints || !name || !password || !ca) return undefined;
  await using client = connect({ endpoints, tls: { ca }, auth: { name, password } });
  const entry = await client.get(serverKeys.credentials).catch((error) => {
    const hint = "check the firewall there, or use `sudo portal token create --join` instead";
    throw new OperationError(`the store at ${endpoints} failed: ${error.message}`, hint);
  });
  return { credentials: entry?.text, servers: await readServers(new ClientStore(client)) };
}

/** Moves the settings to the cluster's certificates. Returns warnings for the operator. */
export async function upgradeSettings(
  host: Host,
  files: Readonly<Record<"member" | "agent", SettingsFile>>,
  address: string,
): Promise<string[]> {
  const { member, agent } = files;
  const replace = (file: SettingsFile, name: string, path: string) => {
    if (file.get(name).startsWith(`${setupFolder}/member.`)) file.set(name, path);
  };
  for (const file of Object.values(files)) replace(file, "PORTAL_CACERT", trustedPath);
  replace(member, "ETCD_PEER_TRUSTED_CA_FILE", trustedPath);
  // Clients keep getting the pinned certificate for as long as it is valid for the member's address.
  const pinned = await host.read(pinnedPath);
  const isValid = pinned && new X509Certificate(pinned).checkIP(address || "127.0.0.1");
  for (const prefix of isValid ? ["ETCD_PEER"] : ["ETCD_PEER", "ETCD"]) {
    replace(member, `${prefix}_CERT_FILE`, certificatePath);
    replace(member, `${prefix}_KEY_FILE`, keyPath);
  }
  const join = parseSystemdEnvFile((await host.read(settingsPath("join"))) ?? "");
  if (join.PORTAL_PASSWORD !== agent.get("PORTAL_PASSWORD")) return [];
  // The agents move to another user, so that the join file can be revoked.
  agent.set("PORTAL_USER", "portal-server");
  agent.set("PORTAL_PASSWORD", randomBytes(20).toString("hex"));
  return [
    `Run \`sudo portal setup${isValid ? "" : " --join"}\` on each machine that has joined this one. Then revoke all copies of the old join file with \`sudo portal user delete ${join.PORTAL_USER}\`.`,
  ];
}
