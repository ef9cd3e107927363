// Converts the generated definitions of the built-in services (channelz and ORCA) to grpc-js
// service definitions.

import type { ServiceDefinition as Generated, MessageType } from "../grpc/types.ts";
import type { MethodDefinition, ServiceDefinition } from "./definitions.ts";

export function definitionOf({ fullName, methods }: Generated): ServiceDefinition {
  const writer = (type: MessageType<unknown>) => (message: unknown) =>
    Buffer.from(type.encode(type.fromPartial(message)).finish());
  const described = Object.entries(methods).map(
    ([originalName, method]): [string, MethodDefinition] => {
      const { name, requestType, requestStream, responseType, responseStream } = method;
      return [
        name,
        {
          path: `/${fullName}/${name}`,
          originalName,
          requestStream,
          responseStream,
          requestSerialize: writer(requestType),
          requestDeserialize: (bytes) => requestType.decode(bytes),
          responseSerialize: writer(responseType),
          responseDeserialize: (bytes) => responseType.decode(bytes),
        },
      ];
    },
  );
  return Object.fromEntries(described);
}
