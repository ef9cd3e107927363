// Tests the backups of a real etcd briefly. The tests in src/cli/backup/ back up Portal.
import { describe } from "vitest";
import { testBackupChain } from "./backup-chain.mjs";

describe("etcd", () => testBackupChain("etcd", { isBrief: true }));
