import { expect, test, vi } from "vitest";
import { z } from "zod";
import { Status } from "../../base/status.ts";
import { patience } from "../../base/testing/patience.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { createClient } from "../client/create-client.ts";
import { defineService } from "../contract/contract.ts";
import { MemoryRegistry } from "../registry/memory-registry.ts";
import { Service } from "../service/service.ts";
import { asAccount } from "./as-account.ts";
import { authContract } from "./auth-schemas.ts";
import { MemoryAuth } from "./memory-auth.ts";
import { requireAccount } from "./require-account.ts";

const key = "a key of at least thirty-two bytes";
const greeter = defineService("greeter", {
  hello: { response: z.string() },
  count: { response: z.int(), stream: "response" },
  open: { response: z.string() },
});

test("requires an account that the rules allow", async () => {
  const registry = new MemoryRegistry();
  const auth = new MemoryAuth({ key });
  const { id, secret } = await auth.generate("shop", { scopes: ["greeted"] });
  await auth.setRule({ id: "greeted", scope: "greeted", service: "greeter", endpoint: "hello" });
  await auth.setRule({ id: "open", scope: null, service: "greeter", endpoint: "open" });
  const options = { registry, propagateMs: 1 };
  const tokens = new Service(authContract, auth, options);
  const service = new Service(
    greeter,
    {
      hello: (_, call) => `Hello ${call.account?.id}`,
      async *count() {
        yield 1;
      },
      open: (_, call) => String(call.account),
    },
    { ...options, middleware: [requireAccount({ auth })] },
  );
  await Promise.all([tokens.start(), service.start()]);

  const stranger = createClient(greeter, { registry });
  expect(await stranger.open()).toBe("undefined");
  const refused = { code: Status.UNAUTHENTICATED };
  await expect(stranger.hello()).rejects.toMatchObject(refused);
  for (const authorization of ["Bearer", "Basic YTpi", "Bearer a.b.c"]) {
    await expect(stranger.open(undefined, { headers: { authorization } })).rejects.toMatchObject(
      refused,
    );
  }

  const issuer = createClient(authContract, { registry });
  const shop = createClient(greeter, {
    registry,
    middleware: [asAccount({ auth: issuer, id, secret })],
  });
  expect(await shop.hello()).toBe("Hello shop");
  const denied = { code: Status.PERMISSION_DENIED };
  await expect(shop.count()[Symbol.asyncIterator]().next()).rejects.toMatchObject(denied);

  const wrong = createClient(greeter, {
    registry,
    middleware: [asAccount({ auth: issuer, id, secret: "wrong secret" })],
  });
  const error = await wrong.hello().catch((thrown: unknown) => thrown);
  expect(error).toMatchObject(refused);
  expect(String(error)).not.toContain("wrong secret");

  for (const client of [stranger, issuer, shop, wrong]) await client.close();
  await Promise.all([tokens.stop(), service.stop()]);
  await registry.close();
});

test("shares a token between calls, renews it early and discards it when it is rejected", async () => {
  const clock = new ManualClock();
  const auth = new MemoryAuth({ key, tokenTtlMs: 100_000 }, { clock });
  const { id, secret } = await auth.generate("shop");
  const asked = vi.spyOn(auth, "token");
  const middleware = asAccount({ auth, id, secret, clock });
  const run = async (answer = async (): Promise<unknown> => undefined) => {
    const headers: Record<string, string> = {};
    const call = { side: "client", kind: "unary", headers } as never;
    await middleware(call, answer);
    const [, token = ""] = (headers.authorization ?? "").split(" ");
    expect((await auth.inspect(token)).id).toBe("shop");
    return token;
  };
  const [first, same] = await Promise.all([run(), run()]);
  expect(first).toBe(same);
  expect(asked.mock.calls).toEqual([[{ id, secret }]]);

  // At this age the token is renewed in the background. Closer to expiry, a call would wait for the
  // renewal.
  clock.advance(70_000);
  expect(await run()).toBe(first);
  await vi.waitFor(async () => expect(await run()).not.toBe(first), patience);
  expect(asked).toHaveBeenLastCalledWith({ refreshToken: expect.any(String) });
  expect(asked).toHaveBeenCalledTimes(2);
  clock.advance(99_000);
  await run();
  expect(asked).toHaveBeenCalledTimes(3);

  const refusal = () => auth.inspect("no token");
  await expect(run(refusal)).rejects.toMatchObject({ code: Status.UNAUTHENTICATED });
  await run();
  expect(asked).toHaveBeenCalledTimes(4);
});
