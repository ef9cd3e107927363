import { expect, test } from "vitest";
import { Status } from "../status.ts";
import { ConcurrencyLimit } from "./concurrency-limit.ts";

test("waiting tasks start in order, are limited in number and can be aborted", async () => {
  const limit = new ConcurrencyLimit({ maxRunning: 1, maxWaiting: 3 });
  const started: string[] = [];
  const run = (name: string, signal?: AbortSignal) =>
    limit.run(async () => void started.push(name), signal);
  let fail = (_: Error) => {};
  const first = limit.run(
    () =>
      new Promise((_, reject) => {
        fail = reject;
      }),
  );
  const leaving = new AbortController();
  const [a, b, c] = [run("a"), run("b", leaving.signal), run("c")];
  await expect(run("too many")).rejects.toMatchObject({ code: Status.RESOURCE_EXHAUSTED });
  leaving.abort(new Error("left"));
  await expect(b).rejects.toThrow("left");
  expect(started).toEqual([]);
  fail(new Error("failed"));
  await expect(first).rejects.toThrow("failed");
  await Promise.all([a, c, run("d")]);
  await run("e");
  expect(started).toEqual(["a", "c", "d", "e"]);
});
