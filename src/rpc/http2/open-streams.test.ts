import fc from "fast-check";
import { expect, test } from "vitest";
import { OpenStreams } from "./open-streams.ts";

test("behaves like a Map for any stream ids and lifetimes", () => {
  const step = fc.record({ gap: fc.constantFrom(2, 2, 2, 8, 2 ** 20), ends: fc.nat() });
  fc.assert(
    fc.property(fc.array(step, { maxLength: 100, size: "max" }), (steps) => {
      const streams = new OpenStreams();
      const model = new Map<number, { id: number }>();
      const ids = [-1];
      for (const { gap, ends } of steps) {
        const stream = { id: (ids.at(-1) as number) + gap };
        ids.push(stream.id);
        streams.add(stream);
        model.set(stream.id, stream);
        for (const one of [streams, model]) one.delete(ids[ends % ids.length] as number);
      }
      expect([streams.size, streams.list()]).toEqual([model.size, [...model.values()]]);
      expect(ids.map((id) => streams.get(id))).toEqual(ids.map((id) => model.get(id)));
    }),
  );
});
