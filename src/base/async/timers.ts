// The part of `Clock` (src/io/time/clock.ts) that this folder needs. It is declared here because
// base cannot import io.

export interface Cancellable {
  cancel(): void;
}

export interface Timers {
  setTimer(ms: number, callback: () => void, options?: { readonly unref?: boolean }): Cancellable;
}
