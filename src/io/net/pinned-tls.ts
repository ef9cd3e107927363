// Recognizes a TLS server by the hash of its certificate, its pin, instead of by a CA and a name.

import { createHash, type X509Certificate } from "node:crypto";
import { once } from "node:events";
import { connect, type TLSSocket } from "node:tls";
import type { HostPort } from "../../base/text/address.ts";
import { dial } from "./dial.ts";

const connectTimeoutMs = 10_000;

export class PinMismatchError extends Error {}

export function pinOf(certificate: X509Certificate): string {
  return createHash("sha256").update(certificate.raw).digest("base64url");
}

export async function connectPinned(
  { host, port }: HostPort,
  pin: string,
  cancel?: AbortSignal,
): Promise<TLSSocket> {
  const timeout = AbortSignal.timeout(connectTimeoutMs);
  const signal = cancel ? AbortSignal.any([timeout, cancel]) : timeout;
  let socket: TLSSocket | undefined;
  try {
    socket = connect({ socket: await dial({ host, port }, signal), rejectUnauthorized: false });
    await once(socket, "secureConnect", { signal });
    const certificate = socket.getPeerX509Certificate();
    if (certificate && pinOf(certificate) === pin) return socket.setNoDelay();
    throw new PinMismatchError("the server has a different certificate");
  } catch (error) {
    socket?.destroy();
    throw timeout.aborted ? new Error(`no response for ${connectTimeoutMs / 1000} s`) : error;
  }
}
