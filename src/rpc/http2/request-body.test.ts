import { expect, it } from "vitest";
import { ByteBudget } from "../../base/limits/byte-budget.ts";
import { RequestBody } from "./request-body.ts";

const chunk = (length: number, byte = 1) => Buffer.alloc(length, byte);

it("joins chunks using at most twice their total length", () => {
  const budget = new ByteBudget(1 << 20);
  const body = new RequestBody(100_000, budget);
  for (let i = 0; i < 5_000; i++) expect(body.add(Buffer.of(9, i % 256, 9), 1, 2)).toBeUndefined();
  expect(body.bytes).toEqual(Buffer.from(Array.from({ length: 5_000 }, (_, i) => i % 256)));
  expect(budget.usedBytes).toBeLessThanOrEqual(10_000);
  body.release();
  body.release();
  expect(budget.usedBytes).toBe(0);
});

it("rejects an oversized body and releases its memory", () => {
  const budget = new ByteBudget(1 << 20);
  const body = new RequestBody(3_000, budget);
  expect(body.add(chunk(3_000), 0, 3_000)).toBeUndefined();
  expect(body.add(chunk(1), 0, 1)).toBe(413);
  expect(budget.usedBytes).toBe(0);
});

it("rejects bodies while the budget is exhausted, and accepts them again afterwards", () => {
  const budget = new ByteBudget(10_000);
  const bodies = Array.from({ length: 4 }, () => new RequestBody(4_000, budget));
  const refusals = bodies.map((body) => body.add(chunk(4_000), 0, 4_000));
  expect(refusals).toEqual([undefined, undefined, 503, 503]);
  expect(budget.usedBytes).toBe(8_000);
  bodies[0]?.release();
  expect(bodies[3]?.add(chunk(4_000, 7), 0, 4_000)).toBeUndefined();
  expect(bodies[3]?.bytes).toEqual(chunk(4_000, 7));
});
