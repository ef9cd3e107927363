// Computes the contents of /etc/portal/setup from its current contents and the flags. All servers have
// the same files, including those that currently run no member.
//
// Apps share the machine's loopback interface, so no local port is trusted:
//
// - The peer port ignores users. It requires a certificate from the cluster's authority.
// - An app could listen on the client port while the member restarts. Services therefore verify the
//   member's certificate before they send a password. The port also serves clients without TLS.

import { randomBytes, randomUUID } from "node:crypto";
import { formatAddress } from "../../base/text/address.ts";
import type { Host } from "../../io/process/system-host.ts";
import type { Invitation } from "./cluster/invitation.ts";
import { upgradeSettings } from "./compat/release-0-3.ts";
import {
  type Account,
  accounts,
  certificatePath,
  deployPort,
  keyPath,
  localEndpoint,
  peerPort,
  settingsPath,
  storePort,
  trustedPath,
  urlOf,
} from "./layout.ts";
import { type Authority, readAuthority } from "./machine-identity.ts";
import { SettingsFile } from "./settings-file.ts";

export interface MachineSettings {
  readonly files: Readonly<Record<Account | "member", SettingsFile>>;
  readonly authority: Authority;
  /** The address at which other servers reach this one, or "" if none can. */
  readonly address: string;
  readonly warnings: readonly string[];
}

const localUrls = `http://localhost:${storePort},https://localhost:${storePort}`;

const memberDefaults = {
  ETCD_LISTEN_CLIENT_URLS: localUrls,
  ETCD_ADVERTISE_CLIENT_URLS: `https://${localEndpoint}`,
  ETCD_CERT_FILE: certificatePath,
  ETCD_KEY_FILE: keyPath,
  ETCD_LISTEN_PEER_URLS: `https://localhost:${peerPort}`,
  ETCD_PEER_CERT_FILE: certificatePath,
  ETCD_PEER_KEY_FILE: keyPath,
  ETCD_PEER_TRUSTED_CA_FILE: trustedPath,
  ETCD_PEER_CLIENT_CERT_AUTH: "true",
  ETCD_AUTO_COMPACTION_RETENTION: "1h",
  ETCD_AUTO_DISARM: "true",
};

const defaultFlags: Readonly<Record<Account, string>> = {
  admin: "",
  // A busy member can take longer to restart than the default TTL allows.
  agent: "--lease-ttl=1m",
  transfer: `--deploy-listen=:${deployPort}`,
  backup: "/var/lib/portal-backup --keep=3 --new-cluster-from=1000000000",
};

export async function machineSettings(
  host: Host,
  privateAddress: string | undefined,
  invitation: Invitation | undefined,
): Promise<MachineSettings> {
  const member = await SettingsFile.open(host, settingsPath("member"), memberDefaults);
  const files = { member } as Record<Account | "member", SettingsFile>;
  for (const account of accounts) {
    files[account] = await SettingsFile.open(host, settingsPath(account), {
      PORTAL_ENDPOINTS: localEndpoint,
      PORTAL_CACERT: trustedPath,
      PORTAL_USER: `portal-${account}`,
      PORTAL_PASSWORD: randomBytes(20).toString("hex"),
      DAEMON_ARGS: defaultFlags[account],
    });
  }
  // The member reads neither this variable nor SERVER_ID.
  const earlier = member.get("PRIVATE_ADDRESS");
  const address = privateAddress ?? (earlier || invitation?.ownAddress) ?? "";
  const warnings = await upgradeSettings(host, files, address);
  if (invitation) acceptInvitation(files, invitation, earlier);
  if (address !== "" && (address !== earlier || member.get("SERVER_ID") === "")) {
    openMember(member, earlier, address);
    files.agent.setFlags({ "advertise-host": address });
  }
  const authority = invitation?.authority ?? (await readAuthority(host));
  return { files, authority, address, warnings };
}

function acceptInvitation(
  files: MachineSettings["files"],
  { logins, members, acmeFlags }: Invitation,
  earlier: string,
): void {
  const others = members.filter((address) => address !== earlier);
  // A server that joins again may know none of the members, as after a restore of the store. An
  // interrupted run may have written the members to only some of the files.
  const isOutdated = accounts.some((account) => {
    const known = files[account].get("PORTAL_ENDPOINTS");
    return others.some((address) => !known.includes(formatAddress(address, storePort)));
  });
  const endpoints = others.map((address) => urlOf(address, storePort)).join();
  for (const account of accounts) {
    files[account].set("PORTAL_USER", logins[account].name);
    files[account].set("PORTAL_PASSWORD", logins[account].password);
    if (isOutdated) files[account].set("PORTAL_ENDPOINTS", endpoints);
  }
  if (earlier !== "") return;
  files.member.set("ETCD_INITIAL_CLUSTER_STATE", "existing");
  files.agent.setFlags(acmeFlags);
}

function openMember(member: SettingsFile, earlier: string, address: string): void {
  for (const [name, port] of [
    ["ETCD_LISTEN_CLIENT_URLS", storePort],
    ["ETCD_LISTEN_PEER_URLS", peerPort],
  ] as const) {
    const others = member
      .get(name)
      .split(",")
      .filter((url) => url !== urlOf(earlier, port));
    member.set(name, [...others, urlOf(address, port)].join());
  }
  member.set("ETCD_ADVERTISE_CLIENT_URLS", urlOf(address, storePort));
  member.set("ETCD_INITIAL_ADVERTISE_PEER_URLS", urlOf(address, peerPort));
  // The second server's member is still a learner when the third is added.
  member.set("ETCD_MAX_LEARNERS", "2");
  member.set("PRIVATE_ADDRESS", address);
  member.set("SERVER_ID", member.get("SERVER_ID") || randomUUID());
}
