// Sends the batches of an import to the dashboard's server.

import type { ImportTarget, Pair, WriteReply } from "../../../operations/key-files/key-import.ts";
import type { ImportPair } from "../../admin-api.ts";
import type { ErrorReply } from "../../api.ts";
import { RequestFailure, request } from "../lib/request.ts";

/** The failures after which the server is known not to have called the store. */
const refusals = new Set(["invalid", "foreign-origin", "unknown-host"]);

/** With `reveal`, comparisons include the values of secrets. */
export function httpTarget(reveal = false): ImportTarget<RequestFailure> {
  return {
    compare: (pairs) =>
      request("POST", "/api/import/compare", { pairs: pairs.map(encode), reveal }),
    async write(writes) {
      const body = { writes: writes.map((one) => ({ ...encode(one), expected: one.expected })) };
      try {
        const reply = await request<WriteReply<ErrorReply>>("POST", "/api/import/write", body);
        const { outcomes, failure } = reply;
        return { outcomes, ...(failure && { failure: withoutRetryHint(failure) }) };
      } catch (error) {
        // Any other error means that the connection broke while the reply was being read.
        const { code, message } =
          error instanceof RequestFailure
            ? error
            : { code: "offline", message: "The connection to the dashboard server was lost." };
        const outcome = refusals.has(code) ? "unwritten" : "unknown";
        return {
          outcomes: writes.map(() => outcome),
          failure: withoutRetryHint({ code, message }),
        };
      }
    },
  };
}

function encode({ key, value }: Pair): ImportPair {
  return { key: btoa(key), value: btoa(value) };
}

/** The usual hints promise an automatic retry, which an import does not make. */
function withoutRetryHint({ code, message }: ErrorReply): RequestFailure {
  return new RequestFailure({ code, message });
}
