// Takes the recorded server of version 0.3.0 through an upgrade, a full disk and reboots on that disk,
// with a recent Caddy.
import { describe } from "vitest";
import { testFullDisk, testUpgrade, useRecordedServer } from "./outages.mjs";

const server = useRecordedServer({ caddyVersion: "2.11.2" });

describe("the upgrade", () => testUpgrade(server));
describe("a full disk", () => testFullDisk(server));
