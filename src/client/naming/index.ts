// The public exports for service registration and discovery.

export type { ServiceEndpoint } from "./endpoint-record.ts";
export { registerEndpoint } from "./register-endpoint.ts";
export { channelResolvers } from "./service-resolver.ts";
