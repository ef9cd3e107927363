// Who counts as one client where limits are per client: everybody behind one address, however many connections.

/** The host of "host:port" or "[host]:port"; sockets of the machine itself are one client. */
export function clientOf(address: string): string {
  const colon = address.lastIndexOf(":");
  return colon < 0 ? address : address.slice(0, colon);
}
