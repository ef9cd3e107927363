// A method's path, its parts and its kind, as both ends name them.

import type { MethodDefinition, MethodInfo, MethodKind, ServiceDefinition } from "./types.ts";

/** Of "/package.Service/Method". */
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
