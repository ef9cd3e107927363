// Defines a client for per-client limits and fair queues. All connections from one host count as one
// client.

/**
 * Returns the host part of "host:port" or "[host]:port". All Unix socket connections count as one
 * client.
 */
export function clientOf(address: string): string {
  const colon = address.lastIndexOf(":");
  return colon < 0 ? address : address.slice(0, colon);
}
