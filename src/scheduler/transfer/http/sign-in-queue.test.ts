import { expect, test } from "vitest";
import { SignInQueue } from "./sign-in-queue.ts";

test("a flood of sign-ins delays only its own sender", async () => {
  const signIns = new SignInQueue();
  const under: string[] = [];
  let end = (_: string): void => {};
  const slow = (name: string) => () => {
    under.push(name);
    return new Promise<string>((resolve) => {
      end = resolve;
    });
  };
  const guesses = Array.from({ length: 100 }, () => signIns.run("10.0.0.9", slow("guess")));
  await expect(signIns.run("10.0.0.9", slow("guess"))).rejects.toMatchObject({ statusCode: 429 });
  expect(await signIns.run("10.0.0.1", async () => "token")).toBe("token");
  expect(under).toEqual(["guess"]);
  for (const guess of guesses) {
    end("wrong");
    expect(await guess).toBe("wrong");
    await new Promise((resolve) => setImmediate(resolve));
  }
  expect(await signIns.run("10.0.0.9", async () => "token")).toBe("token");
});
