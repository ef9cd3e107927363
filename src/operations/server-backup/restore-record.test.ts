// Tests what a repeated `portal setup --restore` accepts, and which addresses it reports.

import { expect, test } from "vitest";
import { settingsPath } from "../setup/layout.ts";
import { MemoryHost } from "../setup/testing/memory-host.ts";
import { requireSameRestore, writeRestoreRecord } from "./restore-record.ts";
import { checkPrivateAddress, checkPublicAddress } from "./restored-addresses.ts";

test("a restored server refuses the flags that ask for another backup", async () => {
  const host = new MemoryHost();
  host.files.set(settingsPath("agent"), "DAEMON_ARGS=--name=one");
  const repeat = (flags: object) => requireSameRestore(host, { location: "/mnt/a", ...flags });
  // Release 0.4.0 did not record which backup it had restored.
  await repeat({ name: "one" });
  await expect(repeat({ to: "2026-01-01" })).rejects.toThrow("Cannot apply --to 2026-01-01");
  const record = { location: "/mnt/a", id: "0123abcd", to: "2026-01-01", workers: [], notes: [] };
  await writeRestoreRecord(host, record);
  for (const flags of [{}, { name: "one", to: "2026-01-01" }, { to: "0123abcd" }])
    await repeat(flags);
  const origin = "restored already from the backup 0123abcd of one in /mnt/a";
  for (const flags of [{ to: "2025-12-31" }, { name: "two" }, { location: "/mnt/b" }])
    await expect(repeat(flags)).rejects.toThrow(origin);
});

test("a private address that the machine lacks must be replaced", () => {
  const ownAddresses = ["10.0.0.3"];
  expect(checkPrivateAddress(undefined, { ownAddresses })).toBeUndefined();
  expect(checkPrivateAddress("10.0.0.3", { ownAddresses })).toBeUndefined();
  expect(() => checkPrivateAddress("10.0.0.1", { ownAddresses })).toThrow("address 10.0.0.1");
  expect(checkPrivateAddress("10.0.0.1", { ownAddresses, privateAddress: "10.0.0.3" })).toContain(
    "changed from 10.0.0.1 to 10.0.0.3",
  );
});

test("a public address that may not lead to the machine is reported", () => {
  const check = (before: string, now = before, publicAddress?: string) =>
    checkPublicAddress(before, now, { ownAddresses: ["192.0.2.3"], publicAddress });
  expect(check("192.0.2.3")).toBeUndefined();
  expect(check("192.0.2.1", "192.0.2.1", "192.0.2.1")).toBeUndefined();
  expect(check("192.0.2.1")).toMatch(/old server's address 192.0.2.1.*--public-address/);
  expect(check("192.0.2.1", "192.0.2.3")).toMatch(/changed from 192.0.2.1 to 192.0.2.3.*token/);
  expect(check("deploy.example.com")).toContain("Point deploy.example.com at this server");
});
