// Builds the MethodInfo that describes a method on both the client and the server.

import type { MethodDefinition, MethodInfo, MethodKind, ServiceDefinition } from "./types.ts";

/** Parses a path of the form "/package.Service/Method". */
export function methodInfoOf(path: string, kind: MethodKind): MethodInfo {
  const slash = path.lastIndexOf("/");
  return { path, service: path.slice(1, slash), name: path.slice(slash + 1), kind };
}

export function describeMethod(service: ServiceDefinition, method: MethodDefinition): MethodInfo {
  return methodInfoOf(`/${service.fullName}/${method.name}`, kindOf(method));
}

export function kindOf(
  method: Pick<MethodDefinition, "requestStream" | "responseStream">,
): MethodKind {
  if (method.requestStream) return method.responseStream ? "bidi" : "client-stream";
  return method.responseStream ? "server-stream" : "unary";
}
