// Tests the backups of Portal and of a real etcd in full.
import { describe } from "vitest";
import { testBackupChain } from "./backup-chain.mjs";

describe("portal", () => testBackupChain("portal"));
describe("etcd", () => testBackupChain("etcd"));
