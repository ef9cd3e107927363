// Preserves the order of metadata, messages and the end of the stream in one direction of an
// interceptor.
//
// Each hook is called as soon as its value arrives and may complete asynchronously, but the results
// are forwarded in that order. The caller supplies the next message only after the previous one was
// forwarded, which bounds the queue.

import type { Hook } from "./definitions.ts";

export class HookSequencer {
  #awaitsMetadata = false;
  #awaitsMessage = false;
  readonly #messages: (() => void)[] = [];
  #end: (() => void) | undefined;

  metadata<Value>(hook: Hook<Value> | undefined, value: Value, pass: (value: Value) => void): void {
    this.#awaitsMetadata = true;
    (hook ?? unchanged)(value, (result) => {
      this.#awaitsMetadata = false;
      pass(result);
      this.#flush();
    });
  }

  message<Value>(hook: Hook<Value> | undefined, value: Value, pass: (value: Value) => void): void {
    this.#awaitsMessage = true;
    (hook ?? unchanged)(value, (result) => {
      this.#awaitsMessage = false;
      this.#messages.push(() => pass(result));
      this.#flush();
    });
  }

  end<Value>(hook: Hook<Value> | undefined, value: Value, pass: (value: Value) => void): void {
    (hook ?? unchanged)(value, (result) => {
      this.#end = () => pass(result);
      this.#flush();
    });
  }

  /** Ends the stream like `end`, but without a value. */
  halfClose(hook: ((next: () => void) => void) | undefined, pass: () => void): void {
    this.end<void>(hook && ((_, next) => hook(next)), undefined, pass);
  }

  #flush(): void {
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
