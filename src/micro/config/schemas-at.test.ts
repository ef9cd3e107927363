import { expect, test } from "vitest";
import { z } from "zod";
import { Config } from "./config.ts";
import { layerOf, mergeAll } from "./config-tree.ts";

test("a schema that is part of the whole schema is not applied again", async () => {
  const cents = z.number().transform((euros) => euros * 100);
  const schema = z.object({ shop: z.object({ price: cents.optional() }).optional() });
  await using config = await Config.open([{ shop: { price: 3 } }], { schema });
  expect(config.get("", schema)).toEqual({ shop: { price: 300 } });
  expect(config.get("shop.price", cents)).toBe(300);
  expect((await config.watch("shop.price", cents).next()).value).toBe(300);
  expect(config.get("shop.price", z.number().transform(String))).toBe("300");
});

test("a string setting keeps a value that looks like JSON", () => {
  const layer = layerOf([{ words: ["password"], text: "[1]" }]);
  expect(mergeAll([{ password: "" }, layer])).toEqual({ password: "[1]" });
});
