import { expect, test } from "vitest";
import { keys } from "../../scheduler/shared/model/keys.ts";
import { textOf } from "../../scheduler/shared/store/record.ts";
import { putJson } from "../../scheduler/shared/store/store.ts";
import { useAppWorld, web } from "./testing/app-world.ts";

const { operator, succeed, fail, project, specOf, keysUnder, secretsOf, store } = useAppWorld();

const keepData = (name: string) =>
  store().commit([], [putJson(keys.data(name), { agent: "one", identity: "1" })]);

test("leaves nothing for a later app of that name, and can be repeated", async () => {
  const { token } = await project("gone", web);
  await succeed("secrets set KEY=old", token);
  await succeed("secrets set KEY=new", token);
  await succeed("deploy", token);
  await succeed("secrets set --app gone2 --create KEY=other");
  await keepData("gone");
  expect(await fail("destroy --yes", token)).toContain("sudo portal destroy --app gone");
  expect(await fail("destroy")).toContain("--yes");
  expect(await fail("destroy", operator, "n\n", true)).toContain("nothing was changed");
  await succeed("destroy", operator, "y\nn\nn\n", true);
  expect(await fail("secrets list", token)).toContain("revoked");
  expect(await keysUnder("secrets/gone/")).toEqual([]);
  const { entries } = await store().read(["secrets/.deleted/gone/"]);
  expect(entries.map((it) => [textOf(it), it.key.endsWith(".current")]).sort()).toEqual([
    ["new", true],
    ["old", false],
  ]);
  await succeed("destroy --yes");
  expect(await secretsOf("gone2")).toEqual({ KEY: "other" });
  expect(await fail("deploy")).toContain("--reuse-data");
  await succeed("deploy --reuse-data");
  expect(await secretsOf("gone")).toEqual({});
});

test("finishes after the worker is gone, and spares secrets that another app uses", async () => {
  await project("half", web);
  await succeed("secrets set KEY=value");
  await succeed(`worker create user --secret KEY=${(await specOf("half")).secrets.KEY} -- a`);
  await succeed("worker delete half");
  expect(await fail("destroy --yes")).toContain("used by user");
  await succeed("worker delete user");
  await succeed("destroy --yes --delete-secrets");
  expect([await keysUnder("secrets/half"), await keysUnder("secrets/.deleted/half")]).toEqual([
    [],
    [],
  ]);
  expect(await succeed("token list")).not.toContain("half");
});

test("a second token before the first deploy is not a reason to destroy the app", async () => {
  await succeed("token create twice");
  const warning = await succeed("token create twice");
  expect(warning).toMatch(/1 earlier token\. .*portal token list.*portal token revoke ID/);
  expect(warning).not.toContain("destroy");
});

test("a new token does not get the secrets of a deleted worker", async () => {
  const { directory } = await project("sold");
  const deploy = `worker deploy sold ${directory} --secret-file - -- a`;
  await succeed(deploy, operator, "KEY=value");
  await keepData("sold");
  expect(await succeed("token create sold")).not.toContain("deleted app");
  await succeed("worker delete sold");
  expect(await succeed("token create sold")).toMatch(
    /Moved the secrets.*2 earlier tokens.*token revoke.*kept data of sold.*destroy/s,
  );
  expect(await keysUnder("secrets/sold/")).toEqual([]);
  expect(await succeed(deploy)).toContain("kept data of an earlier worker");
});
