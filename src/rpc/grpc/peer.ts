// Describes the remote end of a connection, for both client and server calls.

import type { Http2Session } from "../http2/types.ts";
import type { Peer } from "./types.ts";

export function peerOf(session: Http2Session): Peer {
  return {
    address: session.remoteAddress,
    localAddress: session.localAddress,
    secure: session.secure,
    certificate: session.peerCertificate(),
  };
}
