// The messages in a request's body, read in steps: a body of megabytes is a long piece of work.

import type { Steps } from "../../../base/async/steps.ts";
import { decodeTextFile } from "../../../base/text/decode-text-file.ts";
import { scanValue, skipSpace } from "./json-scan.ts";
import { messageOfJson } from "./json-to-message.ts";
import type { MessageTable } from "./message-table.ts";

export class JsonRequests {
  readonly #table: MessageTable;
  readonly #body: Buffer;
  #at = 0;

  /** Throws a StatusError for a body with a byte-order mark that is no text. */
  constructor(table: MessageTable, body: Buffer) {
    this.#table = table;
    // A file saved on Windows, sent as it is.
    const isMarked =
      (body[0] ?? 0) >= 0xef && /^(efbbbf|fffe|feff)/.test(body.toString("hex", 0, 3));
    this.#body = isMarked ? Buffer.from(decodeTextFile(body, "the request")) : body;
  }

  /** Undefined at the end. Throws a JsonError. */
  *next(): Steps<Buffer | undefined> {
    const start = skipSpace(this.#body, this.#at);
    if (start === this.#body.length) return undefined;
    this.#at = yield* scanValue(this.#body, start);
    return yield* messageOfJson(this.#table, this.#body, start, this.#at);
  }
}
