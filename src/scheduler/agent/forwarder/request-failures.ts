// The ways in which the forwarder fails a request to a site.

export interface Failure {
  readonly status: number;
  /** The response's body, which reveals nothing about the app. */
  readonly text: string;
  /** The explanation in the request log. */
  readonly cause: string;
}

export const failures = {
  invalidRequest: (status: number, problem: string): Failure => ({
    status,
    text: "The request is not valid HTTP/1.1.",
    cause: `the request is not valid HTTP/1.1: ${problem}`,
  }),
  invalidHost: {
    status: 400,
    text: "The request must name one host.",
    cause: "the request does not have exactly one Host header",
  },
  invalidTarget: {
    status: 400,
    text: "The request target must be a path.",
    cause: "the request's target is not a path",
  },
  slowRequest: {
    status: 408,
    text: "The request did not arrive in time.",
    cause: "the visitor did not send the rest of the request in time",
  },
  invalidResponse: (problem: string): Failure =>
    badGateway(`the app's response is not valid HTTP/1.1: ${problem}`),
  unaskedUpgrade: badGateway("the app switched to a protocol that it was not offered"),
  noResponse: badGateway("the app closed the connection without a response"),
  cutResponse: badGateway("the app closed the connection before the end of its response"),
  brokenConnection: (error: Error): Failure =>
    badGateway(`the connection to the app failed: ${error.message}`),
  lostInstance: badGateway("the instance was stopped or lost before it responded"),
  noSite: {
    status: 503,
    text: "No site is running under this name.",
    cause: "no site is running under this name",
  },
  noInstance: (cause: string): Failure => ({
    status: 503,
    text: "The site has no ready instance.",
    cause,
  }),
  slowResponse: {
    status: 504,
    text: "The site did not respond in time.",
    cause: "the app did not respond within responseTimeoutMs",
  },
} as const;

/** The causes of failures after which the visitor has the app's own status. */
export const causes = {
  slowReader: "the visitor stopped reading the response",
  unreadBody:
    "the app responded without reading a chunked body; if it needs Content-Length, set streamRequests to false",
  unreadLargeBody:
    "the app responded without reading a chunked body that was too large to get a Content-Length",
} as const;

function badGateway(cause: string): Failure {
  return { status: 502, text: "The site did not send a valid response.", cause };
}
