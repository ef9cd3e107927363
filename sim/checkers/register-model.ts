// Models one key as a register with write, delete, read and compare-and-swap, for
// `checkLinearizable`. The model uses only values, so it can find violations that incorrect
// revisions would hide.

import type { SequentialModel } from "./linearizability.ts";

export type RegisterInput =
  | { readonly kind: "write"; readonly value: string | undefined }
  | { readonly kind: "read" }
  /** Writes `value` if the register holds `expected`. Undefined stands for an empty register. */
  | {
      readonly kind: "swap";
      readonly expected: string | undefined;
      readonly value: string | undefined;
    };

export type RegisterOutput =
  | { readonly kind: "written" }
  | { readonly kind: "value"; readonly value: string | undefined }
  | { readonly kind: "swapped"; readonly succeeded: boolean };

interface Register {
  readonly value: string | undefined;
}

export const registerModel: SequentialModel<Register, RegisterInput, RegisterOutput> = {
  initial: { value: undefined },
  step(state, input, output) {
    switch (input.kind) {
      case "write":
        return { value: input.value };
      case "read":
        return output?.kind === "value" && output.value !== state.value ? undefined : state;
      case "swap": {
        const succeeds = state.value === input.expected;
        if (output?.kind === "swapped" && output.succeeded !== succeeds) return undefined;
        return succeeds ? { value: input.value } : state;
      }
    }
  },
  keyOf: ({ value }) => (value === undefined ? "" : `=${value}`),
};
