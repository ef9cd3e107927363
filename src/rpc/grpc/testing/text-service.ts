// A test service with one method of each kind. Its messages are strings, so it needs no generated
// code.

import type { MethodDefinition } from "../types.ts";

const textType = {
  encode: (message: string) => ({ finish: () => Buffer.from(message) }),
  decode: (bytes: Uint8Array): string => Buffer.from(bytes).toString(),
  fromPartial: (partial: string) => partial,
};

export interface TextMethod<Requests extends boolean, Responses extends boolean>
  extends MethodDefinition {
  readonly requestType: typeof textType;
  readonly requestStream: Requests;
  readonly responseType: typeof textType;
  readonly responseStream: Responses;
}

function method<const Requests extends boolean, const Responses extends boolean>(
  name: string,
  requestStream: Requests,
  responseStream: Responses,
): TextMethod<Requests, Responses> {
  return { name, requestType: textType, requestStream, responseType: textType, responseStream };
}

export const TextDefinition = {
  fullName: "test.Text",
  methods: {
    one: method("One", false, false),
    down: method("Down", false, true),
    up: method("Up", true, false),
    both: method("Both", true, true),
  },
} as const;
