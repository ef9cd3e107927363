import { expect, test } from "vitest";
import { Client } from "../../../client/client.ts";
import { Portal } from "../../../portal.ts";
import { isAuthError } from "./auth-errors.ts";
import { ClientStore } from "./client-store.ts";

test("detects that authentication is enabled, and recognizes the resulting errors", async () => {
  const portal = await Portal.start({ memory: true });
  const { endpoints } = portal;
  const nobody = new Client({ endpoints });
  const root = new Client({ endpoints, auth: { name: "root", password: "secret" } });
  try {
    const stores = [nobody, root].map((client) => new ClientStore(client));
    const lease = await (stores[0] as ClientStore).grantLease(60_000);
    await nobody.put("held", "", { lease: lease.id });
    expect(await Promise.all(stores.map((store) => store.allowsAnonymous()))).toEqual([true, true]);
    await lease.renew();
    await nobody.auth.userAdd("root", { password: "secret" });
    await nobody.auth.roleAdd("root");
    await nobody.auth.userGrantRole("root", "root");
    await nobody.auth.enable();
    expect(await Promise.all(stores.map((store) => store.allowsAnonymous()))).toEqual([
      false,
      false,
    ]);
    const errors = [
      lease.renew(),
      stores[0]?.read(["held"]),
      nobody.auth.authenticate("root", "?"),
    ];
    for (const error of errors) {
      expect(
        isAuthError(
          await error?.then(
            () => "let in",
            (why: unknown) => why,
          ),
        ),
      ).toBe(true);
    }
    lease.release();
  } finally {
    await Promise.all([nobody.close(), root.close()]);
    await portal.close();
  }
});

test("polling for anonymous access causes one refused call, and notices when it returns", async () => {
  await using portal = await Portal.start({ memory: true, flags: { "bcrypt-cost": "4" } });
  const { auth } = portal.client;
  await auth.userAdd("root", { password: "secret" });
  await auth.userGrantRole("root", "root");
  await auth.enable();
  const { endpoints } = portal;
  await using root = new Client({ endpoints, auth: { name: "root", password: "secret" } });
  const store = new ClientStore(root);
  for (let poll = 0; poll < 5; poll++) expect(await store.allowsAnonymous()).toBe(false);
  const rows = (await root.maintenance.load()).callers.flatMap(({ prefixes }) => prefixes);
  expect(rows.filter(({ refusals }) => refusals)).toMatchObject([{ refusals: 1 }]);
  await root.auth.disable();
  expect(await store.allowsAnonymous()).toBe(true);
});
