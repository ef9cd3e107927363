// Tests when Caddy is reloaded although it serves the right names.

import { createHash } from "node:crypto";
import { expect, test } from "vitest";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { caddyConfig, levels } from "./caddy-config.ts";
import type { FrontDoorOptions } from "./front-door-options.ts";
import { ReloadPolicy } from "./reload-policy.ts";

const hourMs = 3_600_000;
const options = {
  ...{ adminSocket: "a", siteSocket: "s", dataFolder: "d", certificateLog: "c" },
  ...{ http: { host: "", port: 80 }, https: { host: "", port: 443 } },
} as FrontDoorOptions;
const name = "shop.example";
const current = caddyConfig(options, [name], false);
const earlier = caddyConfig(options, [name], false, "rules", "0.4.0");

function open({ hasPage = false, isNewCaddy = false } = {}) {
  const clock = new ManualClock();
  const disk = { list: async () => ["copy"], exists: async () => hasPage };
  const admin = { canDelayClose: async () => isNewCaddy };
  const policy = new ReloadPolicy(options, { clock, disk, admin });
  policy.noteSite({ compress: true });
  const reloadsAfter = async (hours: number, failedAt?: number, warning = "missing") => {
    await clock.advance(hours * hourMs);
    policy.noteCertificates(new Map([[name, { expiresAt: undefined, warning, failedAt }]]));
    return policy.needsReload(current, false);
  };
  return { policy, clock, reloadsAfter };
}

test("the edition 0.4.0 equals the configurations that this release loaded", () => {
  const configs = levels.map((level) => caddyConfig(options, [name], false, level, "0.4.0"));
  expect(createHash("sha256").update(JSON.stringify(configs)).digest("hex")).toBe(
    "0d40668c40dac04b745ef92c08446c75f53ba070847aa5f5f4c22f5bf473274d",
  );
});

test.each([
  [{}, false],
  [{ hasPage: true }, true],
  [{ isNewCaddy: true }, true],
])("with %o, the configuration of 0.4.0 needs a reload: %s", async (machine, expected) => {
  const { policy } = open(machine);
  expect(await policy.needsReload(earlier, false)).toBe(expected);
  expect(await policy.needsReload(current, false)).toBe(false);
});

test("Caddy is left alone while it retries, and reloaded once when it has given up", async () => {
  const { policy, clock, reloadsAfter } = open();
  for (let attempt = 0; attempt < 120; attempt++)
    expect(await reloadsAfter(6, clock.wallNow())).toBe(false);
  const failedAt = clock.wallNow();
  expect(await reloadsAfter(8, failedAt)).toBe(true);
  policy.noteLoaded();
  expect(await reloadsAfter(6, failedAt)).toBe(false);
  expect(await reloadsAfter(100, undefined, "")).toBe(false);
});

test("without a logged failure, the wait begins when the certificate is first missed", async () => {
  const { reloadsAfter } = open();
  expect(await reloadsAfter(100)).toBe(false);
  expect(await reloadsAfter(6)).toBe(false);
  expect(await reloadsAfter(2)).toBe(true);
});
