import { expect, test } from "vitest";
import { Status } from "../../base/status.ts";
import { type Call, detached, runWithin } from "../call/call.ts";
import { defineService } from "../contract/contract.ts";
import { createTestClient } from "../local/local-client.ts";

test.each([
  [Status.CANCELLED, { signal: AbortSignal.abort(), timeLeftMs: (): number => 1_000 }],
  [Status.DEADLINE_EXCEEDED, { signal: new AbortController().signal, timeLeftMs: (): number => 0 }],
])("a call after its request has ended with code %d suggests detached()", async (code, state) => {
  const mail = createTestClient(defineService("mail", { send: {} }), { send() {} });
  const request = { service: "shop", endpoint: "buy", headers: {}, ...state } as Call;
  await expect(runWithin(request, () => mail.send())).rejects.toMatchObject({
    code,
    message: expect.stringMatching(/mail\/send.*shop\/buy.*detached\(\)/),
  });
  await runWithin(request, () => detached(() => mail.send()));
});
