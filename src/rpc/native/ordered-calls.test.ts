// Tests that a client that sends requests without ids sees sequential execution, in whatever order
// the work completes.

import fc from "fast-check";
import { expect, test } from "vitest";
import { scaled } from "../../../test/support/length.ts";
import { MessageType } from "../../wire/generated/portal.ts";
import { BufferedFrame, NativeCall } from "./native-call.ts";
import { OrderedCalls } from "./ordered-calls.ts";
import { RequestView } from "./request-view.ts";

const { MsgSetReq, MsgGetReq, MsgDeleteReq } = MessageType;

/**
 * A store that holds one number. A Set increments it, a Get reads it, and a Delete resets it to 0.
 * The test controls when operations complete.
 */
class FakeStore {
  readonly replies: string[] = [];
  #value = 0;
  #proposed: NativeCall[] = [];
  #reading: NativeCall[] = [];
  #hasCapacity = true;
  readonly #ordered: OrderedCalls;

  constructor(readsLocally: boolean) {
    const owner = {
      isClosed: true,
      targetOf: () => new BufferedFrame(),
      onAnswered: (call: NativeCall) => this.#ordered.onAnswered(call),
    };
    this.#ordered = new OrderedCalls(1000, {
      readsLocally: () => readsLocally,
      hasCapacity: () => this.#hasCapacity,
      begin: (call) => {
        if (call.type !== MsgGetReq) this.#proposed.push(call);
        else if (readsLocally) this.#read(call);
        else this.#reading.push(call);
      },
      send: (frame) => this.replies.push(Buffer.from(frame).toString()),
    });
    this.request = (type) => {
      const view = new RequestView().read(Buffer.alloc(0), 0, 0);
      this.#ordered.add(new NativeCall(owner, type, view));
    };
  }

  readonly request: (type: number) => void;

  /** Applies the oldest proposed command. */
  apply(): void {
    const call = this.#proposed.shift();
    if (call === undefined) return;
    this.#value = call.type === MsgDeleteReq ? 0 : this.#value + 1;
    this.#answer(call, call.type === MsgDeleteReq ? "deleted" : "set");
  }

  /** Confirms one round of reads. */
  confirm(): void {
    const reading = this.#reading;
    this.#reading = [];
    for (const call of reading) this.#read(call);
  }

  /** Simulates a client that stops reading or has caught up. */
  setCapacity(hasCapacity: boolean): void {
    this.#hasCapacity = hasCapacity;
    if (hasCapacity) this.#ordered.onDrained();
  }

  get isIdle(): boolean {
    return this.#proposed.length + this.#reading.length === 0;
  }

  #read(call: NativeCall): void {
    this.#answer(call, String(this.#value));
  }

  /**
   * Answers like a real connection: immediately if the call is at the head of the queue, and
   * otherwise into a buffer.
   */
  #answer(call: NativeCall, text: string): void {
    if (this.#ordered.isNext(call)) this.replies.push(text);
    else {
      call.bufferedReply = new BufferedFrame();
      call.bufferedReply.reserve(text.length);
      call.bufferedReply.length = call.bufferedReply.bytes.write(text);
    }
    call.fail(3, "");
  }
}

test("replies arrive in request order, and each reflects all earlier requests and no later ones", () => {
  const step = fc.constantFrom(
    "set",
    "get",
    "get",
    "delete",
    "apply",
    "apply",
    "confirm",
    "full",
    "read",
  );
  fc.assert(
    fc.property(fc.boolean(), fc.array(step, { maxLength: 80 }), (readsLocally, steps) => {
      const world = new FakeStore(readsLocally);
      const expected: string[] = [];
      let value = 0;
      for (const one of steps) {
        if (one === "apply") world.apply();
        else if (one === "confirm") world.confirm();
        else if (one === "full" || one === "read") world.setCapacity(one === "read");
        else if (one === "set") {
          value++;
          expected.push("set");
          world.request(MsgSetReq);
        } else if (one === "get") {
          expected.push(String(value));
          world.request(MsgGetReq);
        } else {
          value = 0;
          expected.push("deleted");
          world.request(MsgDeleteReq);
        }
        expect(world.replies).toEqual(expected.slice(0, world.replies.length));
      }
      world.setCapacity(true);
      while (!world.isIdle) {
        world.apply();
        world.confirm();
      }
      expect(world.replies).toEqual(expected);
    }),
    { numRuns: scaled(1000) },
  );
});
