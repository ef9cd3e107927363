// One direction of a call through one interceptor: metadata, messages, the end. Each hook is called as soon as its value
// comes, and may take its time; what the hooks pass on leaves in that order. Whoever feeds it gives the next message only
// when the last one has left, which bounds what waits here.

import type { Hook } from "./definitions.ts";

export class InOrder {
  #awaitsMetadata = false;
  #awaitsMessage = false;
  readonly #messages: (() => void)[] = [];
  #end: (() => void) | undefined;

  metadata<Value>(hook: Hook<Value> | undefined, value: Value, pass: (value: Value) => void): void {
    this.#awaitsMetadata = true;
    (hook ?? unchanged)(value, (result) => {
      this.#awaitsMetadata = false;
      pass(result);
      this.#release();
    });
  }

  message<Value>(hook: Hook<Value> | undefined, value: Value, pass: (value: Value) => void): void {
    this.#awaitsMessage = true;
    (hook ?? unchanged)(value, (result) => {
      this.#awaitsMessage = false;
      this.#messages.push(() => pass(result));
      this.#release();
    });
  }

  end<Value>(hook: Hook<Value> | undefined, value: Value, pass: (value: Value) => void): void {
    (hook ?? unchanged)(value, (result) => {
      this.#end = () => pass(result);
      this.#release();
    });
  }

  /** An end that has no value. */
  halfClose(hook: ((next: () => void) => void) | undefined, pass: () => void): void {
    this.end<void>(hook && ((_, next) => hook(next)), undefined, pass);
  }

  #release(): void {
    if (this.#awaitsMetadata) return;
    while (this.#messages.length > 0) this.#messages.shift()?.();
    if (this.#awaitsMessage) return;
    const end = this.#end;
    this.#end = undefined;
    end?.();
  }
}

function unchanged<Value>(value: Value, next: (value: Value) => void): void {
  next(value);
}
