// Decodes the messages in a request body incrementally, so that a body of several megabytes does
// not block the event loop.

import type { Steps } from "../../../base/async/steps.ts";
import { decodeTextFile } from "../../../base/text/decode-text-file.ts";
import { scanValue, skipSpace } from "./json-scan.ts";
import { messageOfJson } from "./json-to-message.ts";
import type { MessageTable } from "./message-table.ts";

export class JsonRequests {
  readonly #table: MessageTable;
  readonly #body: Buffer;
  #at = 0;

  /**
   * Throws a `StatusError` if the body has a byte-order mark but is not valid text in that
   * encoding.
   */
  constructor(table: MessageTable, body: Buffer) {
    this.#table = table;
    // Files saved on Windows often start with a byte-order mark, and clients post them unchanged.
    const isMarked =
      (body[0] ?? 0) >= 0xef && /^(efbbbf|fffe|feff)/.test(body.toString("hex", 0, 3));
    this.#body = isMarked ? Buffer.from(decodeTextFile(body, "the request")) : body;
  }

  /**
   * Returns the next message as protobuf, or undefined at the end of the body. Throws a `JsonError`
   * for malformed input.
   */
  *next(): Steps<Buffer | undefined> {
    const start = skipSpace(this.#body, this.#at);
    if (start === this.#body.length) return undefined;
    this.#at = yield* scanValue(this.#body, start);
    return yield* messageOfJson(this.#table, this.#body, start, this.#at);
  }
}
