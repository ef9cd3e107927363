import { mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { Portal } from "../portal.ts";

test.each([
  ["listen-client-urls", "http"],
  ["listen-metrics-urls", "http"],
  ["listen-native-urls", "tcp"],
])("a start that fails for --%s writes nothing", async (flag, scheme) => {
  const dataDir = mkdtempSync(join(tmpdir(), "portal-addresses-"));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  await (await Portal.start({ dataDir })).close();
  const files = () =>
    readdirSync(dataDir, { recursive: true, encoding: "utf8" }).map((name) => [
      name,
      statSync(join(dataDir, name)).mtimeMs,
    ]);
  const before = files();
  await using other = await Portal.start({ memory: true });
  const flags = { [flag]: `${scheme}://${other.endpoints[0]?.replace("http://", "")}` };
  await expect(Portal.start({ dataDir, flags })).rejects.toThrow("in use");
  expect(files()).toEqual(before);
});
