// Tests `portal destroy` against a real store and agent.

import { mkdtempSync, readdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { removeFolder } from "../../../test/support/remove-folder.ts";
import { silentLogger } from "../../base/log/logger.ts";
import { Client } from "../../client/index.ts";
import { writeTree } from "../../io/archive/testing/archives.ts";
import { Portal } from "../../portal.ts";
import { openAgent } from "../../scheduler/agent/open-agent.ts";
import { keys } from "../../scheduler/shared/model/keys.ts";
import { ClientStore } from "../../scheduler/shared/store/client-store.ts";
import { putJson } from "../../scheduler/shared/store/store.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

test("erases the app's logs, home and rescued files, and those of no other app", async () => {
  const dataFolder = mkdtempSync(join(tmpdir(), "portal-destroy-"));
  const portal = await Portal.start({ memory: true });
  const client = new Client({ endpoints: portal.endpoints });
  const store = new ClientStore(client);
  onTestFinished(async () => {
    await client.close();
    await portal.close();
    await removeFolder(dataFolder);
  });
  const succeed = async (line: string) => {
    const { io, err } = testIo({ env: { PORTAL_ENDPOINTS: portal.endpoints.join() } });
    expect(await runCommandLine(line.split(" "), io), err()).toBe(0);
    return err();
  };
  const files = (app: string) => [
    `homes/portal-app-${app}/.netrc`,
    `instances/${app}.mailer/0/log`,
    `rescued/${app}/${Date.now()}/stray.db`,
  ];
  const [own, others] = [files("past"), files("past2")];
  own.push("requests/past/all/log");
  writeTree(dataFolder, Object.fromEntries([...own, ...others].map((name) => [name, "old"])));
  const tails = [keys.tail("past.mailer", "0", "lost"), keys.tail("past2", "0", "lost")];
  await store.commit(
    [],
    tails.map((key) => putJson(key, {})),
  );
  const options = { name: "eraser", version: "1", labels: {}, endpoints: "", environment: {} };
  const limits = { leaseTtlMs: 60_000, reserveCpu: 0, reserveMemoryBytes: 0, plans: false };
  const agent = await openAgent(
    { ...options, ...limits, dataFolder },
    { store, log: silentLogger },
  );
  onTestFinished(() => agent.end("stop-workers"));
  await agent.registered;
  const left = () =>
    readdirSync(dataFolder, { recursive: true, encoding: "utf8" })
      .map((name) => name.replaceAll("\\", "/"))
      .filter((name) => /past.*\/(\.netrc|log|stray\.db)$/.test(name))
      .sort();

  const output = await succeed("destroy --app past --yes");
  const home = expect.stringMatching(/^rescued\/past@home\/\d+\/\.netrc$/);
  expect(left().filter((name) => !others.includes(name))).toEqual([own[2], home]);
  expect(output).toContain("remain on agent lost");
  const { entries } = await store.read(["scheduler-logs/tails/"]);
  expect(entries.map(({ key }) => key)).toEqual([tails[1]]);
  await succeed("destroy --app past --yes --delete-data");
  expect(left()).toEqual(others);
});
