import { expect, onTestFinished, test, vi } from "vitest";
import { failureOf, request, session } from "./request.ts";

test("explains the refusal of a key that does not fit in a URL", () => {
  expect(failureOf(undefined, 431).message).toContain("key or prefix is too long");
});

test("a read that is refused during a change of password does not end the session", async () => {
  const replies: ((response: Response) => void)[] = [];
  vi.stubGlobal("fetch", () => new Promise((resolve) => replies.push(resolve)));
  onTestFinished(() => void vi.unstubAllGlobals());
  const start = (method: "GET" | "POST") => {
    const done = request(method, "/api/access").catch(() => {});
    const reply = replies.pop();
    return (status: number) => {
      reply?.(new Response(null, { status }));
      return done;
    };
  };
  session.set({ state: "signed-in", hasScheduler: true });
  const [change, early, late] = [start("POST"), start("GET"), start("GET")];
  await early(401);
  await change(204);
  await late(401);
  expect(session.value?.state).toBe("signed-in");
  await start("GET")(401);
  expect(session.value?.state).toBe("signed-out");
});
