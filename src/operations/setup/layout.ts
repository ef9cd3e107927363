// The paths and addresses that `portal setup` shares with the units in deploy/debian.

import { formatAddress } from "../../base/text/address.ts";

export const setupFolder = "/etc/portal/setup";

/** Each account is the store's user `portal-ACCOUNT`. */
export const accounts = ["admin", "agent", "transfer", "backup"] as const;
export type Account = (typeof accounts)[number];

/** Returns the path of a systemd environment file. An account's file holds its password. */
export function settingsPath(name: Account | "member" | "join"): string {
  return `${setupFolder}/${name}.env`;
}

export const certificatePath = `${setupFolder}/machine.pem`;
export const keyPath = `${setupFolder}/machine.key`;
export const trustedPath = `${setupFolder}/machines-ca.pem`;
export const authorityKeyPath = `${setupFolder}/machines-ca.key`;
export const frontDoorSocket = "/run/portal-front-door/admin.sock";
export const storePort = 2379;
export const peerPort = 2380;
export const deployPort = 2382;
/** It has no scheme, because workers inherit it from the agent and connect without TLS. */
export const localEndpoint = `127.0.0.1:${storePort}`;

export function urlOf(ip: string, port: number): string {
  return `https://${formatAddress(ip, port)}`;
}
