// The error that a client reports when the server's first bytes are not valid HTTP/2.

export class NotHttp2Error extends Error {
  constructor(detail: string) {
    super(`the server does not speak HTTP/2 (${detail})`);
  }
}
