// Types and common replies for the HTTP endpoints that are served beside gRPC, over HTTP/1.1 or
// HTTP/2. An endpoint is a function from a request to a reply. Header names are in lower case.

export interface EndpointRequest {
  readonly method: string;
  /** The path without the query string. */
  readonly path: string;
  readonly query: URLSearchParams;
  readonly headers: Readonly<Record<string, string | undefined>>;
  /** Whether the request arrived over TLS. */
  readonly secure: boolean;
}

export interface EndpointReply {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

export type Endpoint = (request: EndpointRequest) => EndpointReply | Promise<EndpointReply>;

const plainText = "text/plain; charset=utf-8";

export function reply(status: number, body: string, contentType = plainText): EndpointReply {
  return { status, headers: { "content-type": contentType }, body };
}

/** Returns a plain-text reply that ends with a newline and forbids content sniffing. */
export function textReply(
  status: number,
  text: string,
  headers: Readonly<Record<string, string>> = {},
): EndpointReply {
  return {
    status,
    headers: { ...headers, "content-type": plainText, "x-content-type-options": "nosniff" },
    body: `${text}\n`,
  };
}

export const notFound: EndpointReply = textReply(404, "404 page not found");

/** Wraps an endpoint so that it answers 405 to every method except GET. */
export function getOnly(endpoint: Endpoint): Endpoint {
  const refusal = textReply(405, "Method Not Allowed", { allow: "GET" });
  return (request) => (request.method === "GET" ? endpoint(request) : refusal);
}
