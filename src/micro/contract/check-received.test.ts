import { expect, test } from "vitest";
import { z } from "zod";
import { createTestClient } from "../local/local-client.ts";
import { defineService } from "./contract.ts";

function echo(schema: z.ZodType, value: unknown): Promise<unknown> {
  const contract = defineService("echo", { echo: { request: schema, response: schema } });
  return createTestClient(contract, { echo: (request) => request }).echo(value);
}

const at = new Date("2030-02-28T10:00:00.123Z");

test.each<[string, z.ZodType, unknown]>([
  ["a date", z.date(), at],
  ["dates in lists", z.array(z.object({ at: z.date("when?").nullable() })), [{ at }, { at: null }]],
  ["a date in a union", z.union([z.number(), z.object({ at: z.date() })]), { at }],
  ["a text that looks like a date", z.tuple([z.string(), z.date()]), [at.toISOString(), at]],
  ["a bigint", z.record(z.string(), z.bigint()), { id: -(2n ** 70n) }],
  ["bytes", z.instanceof(Uint8Array), Buffer.from([0, 255])],
])("round-trips %s", async (_, schema, value) => {
  expect(await echo(schema, value)).toEqual(value);
});

test.each(["soon", "5", "2030-02-30", "2030-13-01", "2030-02-28T10:00"])(
  "rejects %s as a date",
  async (text) => {
    await expect(echo(z.date(), text)).rejects.toThrow("expected date, received string");
  },
);

test("applies the schema's constraints to a restored value", async () => {
  await expect(echo(z.date().max(new Date(0), "too late"), at)).rejects.toThrow("valid: too late");
});

test.each([8.64e15, -8.64e15])("round-trips the extreme date %d", async (ms) => {
  const date = new Date(ms);
  expect(await echo(z.date(), date)).toEqual(date);
});
