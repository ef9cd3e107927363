// Tests the backups of a real etcd in full.
import { describe } from "vitest";
import { testBackupChain } from "./backup-chain.mjs";

describe("etcd", () => testBackupChain("etcd"));
