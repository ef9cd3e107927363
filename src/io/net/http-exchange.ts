// Completes an HTTP/1.1 request whose reply is small enough to buffer. The caller opens the request,
// and so chooses its agent, its TLS options and its time limit.

import type { ClientRequest, IncomingHttpHeaders, IncomingMessage } from "node:http";

export interface HttpReply {
  readonly status: number;
  readonly headers: Readonly<IncomingHttpHeaders>;
  readonly body: Buffer;
}

export interface ExchangeOptions {
  readonly body?: string | Uint8Array | undefined;
  readonly maxReplyBytes: number;
  /** The message of the RangeError for a reply that exceeds `maxReplyBytes`. */
  readonly tooLargeText: string;
}

/** Resolves to the whole reply, regardless of its status. Rejects with the request's first error. */
export function httpExchange(request: ClientRequest, options: ExchangeOptions): Promise<HttpReply> {
  return new Promise((resolve, reject) => {
    request.on("error", reject);
    request.on("response", (response) => collect(response, options).then(resolve, reject));
    request.end(options.body);
  });
}

async function collect(response: IncomingMessage, options: ExchangeOptions): Promise<HttpReply> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  // Leaving the loop early destroys the response and its connection.
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > options.maxReplyBytes) throw new RangeError(options.tooLargeText);
    chunks.push(chunk);
  }
  const { statusCode = 0, headers } = response;
  return { status: statusCode, headers, body: Buffer.concat(chunks, bytes) };
}
