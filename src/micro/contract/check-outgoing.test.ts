import fc from "fast-check";
import { expect, test } from "vitest";
import { z } from "zod";
import { toJson } from "../../base/encoding/strict-json.ts";
import { Status } from "../../base/status.ts";
import { createTestClient } from "../local/local-client.ts";
import { checkOutgoing } from "./check-outgoing.ts";
import { defineService } from "./contract.ts";

/** A schema and a value that it accepts. Objects have a field that the schema does not name. */
type Sample = readonly [z.ZodType, unknown];

const withValue = (schema: z.ZodType, values: fc.Arbitrary<unknown>) =>
  values.map((value): Sample => [schema, value]);
const word = fc.stringMatching(/^[a-c, ]*$/);

const { sample } = fc.letrec<{ sample: Sample }>((tie) => ({
  sample: fc.oneof(
    { maxDepth: 3 },
    fc.oneof(
      withValue(
        z.number().transform((euros) => euros * 100),
        fc.nat(),
      ),
      withValue(
        z.string().transform((text) => text.split(",")),
        word,
      ),
      withValue(z.string().trim(), word),
      withValue(
        z.date().transform((date) => date.getTime()),
        fc.date({ noInvalidDate: true }),
      ),
      withValue(
        z.bigint().transform((id) => id + 1n),
        fc.bigInt(),
      ),
      withValue(
        z.array(z.number()).transform((list) => new Set(list)),
        fc.array(fc.nat()),
      ),
      withValue(
        z.unknown(),
        fc.record({ any: fc.record({ depth: word }) }, { noNullPrototype: true }),
      ),
    ),
    fc
      .tuple(tie("sample"), tie("sample"))
      .map(
        ([[a, one], [b, two]]): Sample => [
          z.object({ a, b, c: z.number().default(1) }),
          Object.freeze({ a: one, b: two, secret: "hidden" }),
        ],
      ),
    tie("sample").map(
      ([a, one]): Sample => [
        z.object({ a }).transform(({ a }) => ({ renamed: a })),
        { a: one, secret: "hidden" },
      ],
    ),
    tie("sample").map(
      ([a, one]): Sample => [z.array(a).transform((all) => all.slice(1)), [one, one]],
    ),
    tie("sample").map(([a, one]): Sample => [z.record(z.string(), a), { x: one, y: one }]),
  ),
}));

test("a reply is converted once with and without checkReplies, and unnamed fields are not sent", async () => {
  await fc.assert(
    fc.asyncProperty(sample, fc.boolean(), async ([response, reply], checkReplies) => {
      const contract = defineService("shop", { ask: { response } });
      const client = createTestClient(contract, { ask: () => reply }, { checkReplies });
      expect(await client.ask()).toEqual(response.parse(reply));
      expect(toJson(await checkOutgoing(response, reply, Status.INTERNAL, ""))).not.toContain(
        "hidden",
      );
    }),
    { numRuns: 100 },
  );
});

test("a request is converted once", async () => {
  await fc.assert(
    fc.asyncProperty(sample, async ([request, value]) => {
      let received: unknown;
      const take = (given: unknown) => {
        received = given;
      };
      await createTestClient(defineService("shop", { take: { request } }), { take }).take(value);
      expect(received).toEqual(request.parse(value));
    }),
  );
});

test("a conversion that masks a value is applied before the reply is sent", async () => {
  const schema = z.object({ card: z.string().transform((card) => `*${card.slice(-2)}`) });
  expect(await checkOutgoing(schema, { card: "1234" }, Status.INTERNAL, "")).toEqual({
    card: "*34",
  });
});
