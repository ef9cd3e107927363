// Types and common replies for the HTTP endpoints that are served beside gRPC, over HTTP/1.1 or
// HTTP/2. An endpoint is a function from a request to a reply. Header names are in lower case.

export interface PageRequest {
  readonly method: string;
  /** The path without the query string. */
  readonly path: string;
  readonly query: URLSearchParams;
  readonly headers: Readonly<Record<string, string | undefined>>;
  /** Whether the request arrived over TLS. */
  readonly secure: boolean;
}

export interface PageReply {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

export type Page = (request: PageRequest) => PageReply | Promise<PageReply>;

const plainText = "text/plain; charset=utf-8";

export function reply(status: number, body: string, contentType = plainText): PageReply {
  return { status, headers: { "content-type": contentType }, body };
}

/** Returns a plain-text reply that ends with a newline and forbids content sniffing. */
export function textReply(
  status: number,
  text: string,
  headers: Readonly<Record<string, string>> = {},
): PageReply {
  return {
    status,
    headers: { ...headers, "content-type": plainText, "x-content-type-options": "nosniff" },
    body: `${text}\n`,
  };
}

export const notFound: PageReply = textReply(404, "404 page not found");

/** Wraps an endpoint so that it answers 405 to every method except GET. */
export function getOnly(page: Page): Page {
  const refusal = textReply(405, "Method Not Allowed", { allow: "GET" });
  return (request) => (request.method === "GET" ? page(request) : refusal);
}
