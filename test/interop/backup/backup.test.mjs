// Tests the backups of Portal in full, and those of a real etcd briefly.
import { describe } from "vitest";
import { testBackupChain } from "./backup-chain.mjs";

describe("portal", () => testBackupChain("portal"));
describe("etcd", () => testBackupChain("etcd", { isBrief: true }));
