// Imports the example files in the pages on other supervisors, and checks the documented output.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { runCommandLine } from "../src/cli/cli.ts";
import { testIo } from "../src/cli/testing/test-io.ts";
import { Portal } from "../src/portal.ts";

test("importing each example file prints the documented output", async () => {
  const page = ["../docs/apps/migrate.md", "../docs/reference/importers.md"]
    .map((path) => readFileSync(new URL(path, import.meta.url), "utf8"))
    .join("");
  const examples = [
    ...page.matchAll(/```\w+\n\W+ (\S+)\n(.*?)```\n\n```\n\$ portal (.*?)\n(.*?)```/gs),
  ];
  expect(examples).toHaveLength(3);
  const folder = mkdtempSync(join(tmpdir(), "portal-coming-from-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  await using portal = await Portal.start({ memory: true });
  for (const [, name = "", content = "", line = "", printed] of examples) {
    writeFileSync(join(folder, name), content);
    const { io, out, err } = testIo({ env: { PORTAL_ENDPOINTS: portal.endpoints.join(",") } });
    await runCommandLine(
      line.split(" ").map((word) => (word === name ? join(folder, name) : word)),
      io,
    );
    expect(out().replaceAll(folder, "/srv/shop") + err()).toBe(printed);
  }
});
