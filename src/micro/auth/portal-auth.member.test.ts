import { expect, onTestFinished, test, vi } from "vitest";
import { Status } from "../../base/status.ts";
import { patience } from "../../base/testing/patience.ts";
import { Client } from "../../client/index.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { Portal } from "../../portal.ts";
import { PortalAuth } from "./portal-auth.ts";

const key = "a key of at least thirty-two bytes";
const resource = { service: "shop", endpoint: "buy" };

test("warns about keys with malformed rules and applies the other rules", async () => {
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  const portal = await Portal.start({ memory: true });
  const { client } = portal;
  const rules = "/micro/auth/rule/";
  const everybody = JSON.stringify({ id: "everybody", scope: null });
  await client.put(`${rules}%zz`, "{}");
  await client.put(`${rules}another-name`, everybody);
  await client.put(`${rules}broken`, "{");
  await client.put(`${rules}shops`, JSON.stringify({ id: "shops", scope: "shop" }));
  const auth = new PortalAuth(client, { key });
  expect((await auth.rules()).map(({ id }) => id)).toEqual(["shops"]);
  expect(warn).toHaveBeenCalledWith(expect.stringContaining("malformed access rule"));
  await auth.verify({ id: "ann", scopes: ["shop"], metadata: {} }, resource);
  const refused = auth.verify(undefined, resource);
  await expect(refused).rejects.toMatchObject({ code: Status.UNAUTHENTICATED });
  await client.put(`${rules}everybody`, everybody);
  await vi.waitFor(() => auth.verify(undefined, resource), patience);
  await auth.close();
  await portal.close();
});

test("rejects all callers until the rules are loaded", async () => {
  const clock = new ManualClock();
  // Nothing listens on port 1.
  const client = new Client({ endpoints: "127.0.0.1:1" });
  const auth = new PortalAuth(client, { key, clock });
  const asked = auth.verify(undefined, resource);
  clock.advance(5_000);
  await expect(asked).rejects.toMatchObject({ code: Status.UNAVAILABLE });
  await client.close();
  await auth.close();
});
