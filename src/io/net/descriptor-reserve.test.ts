import { expect, test } from "vitest";
import { DescriptorReserve, type ListenerRole } from "./descriptor-reserve.ts";

class Process {
  open = 30;
  nowMs = 0;
  counts = 0;
  readonly max = 10_000;

  listener(visitors: ListenerRole): DescriptorReserve {
    const read = () => {
      this.counts++;
      return this.open < this.max ? { open: this.open, max: this.max } : undefined;
    };
    return new DescriptorReserve(visitors, { clock: { now: () => this.nowMs }, read });
  }

  /**
   * Advances the clock, floods all listeners with connections, and returns how many descriptors are
   * left.
   */
  crowd(...listeners: DescriptorReserve[]): number {
    this.nowMs += 5000;
    for (let i = 0; i < this.max; i++) {
      for (const listener of listeners) {
        this.open++;
        if (!listener.admits()) this.open--;
      }
    }
    return this.max - this.open;
  }
}

test("listeners share one reserve, count descriptors rarely, and let peers use half of it", () => {
  const world = new Process();
  expect(world.crowd(...[1, 2, 3].map(() => world.listener("clients")))).toBe(150);
  expect(world.counts).toBeLessThan(100);
  expect(world.crowd(world.listener("peers"))).toBe(75);
});

test("the reserve adapts as files are opened and closed, even if counting fails for lack of descriptors", () => {
  const world = new Process();
  const listener = world.listener("clients");
  world.open += 5000;
  expect(world.crowd(listener)).toBe(150);
  world.open += 149;
  expect(world.crowd(listener)).toBe(1);
  world.open -= 1000;
  expect(world.crowd(listener)).toBe(150);
});

test("accepts every connection if the system does not report descriptors", () => {
  const world = { clock: { now: () => 0 }, read: () => undefined };
  expect(new DescriptorReserve("clients", world).admits()).toBe(true);
});
