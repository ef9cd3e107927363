// Collects a chunked request, and sends it with a Content-Length. WSGI and CGI programs, such as
// Django, read no body without that header.
//
// A body that is released before its end stays chunked. Trailers are dropped in both cases.

import type { SiteRequest } from "./site-request.ts";
import type { Spool } from "./spool.ts";

export class HeldChunks {
  readonly #site: SiteRequest;
  readonly #toInstance: Spool;
  #heldBytes = 0;
  #isReleased = false;

  constructor(site: SiteRequest, toInstance: Spool) {
    this.#site = site;
    this.#toInstance = toInstance;
  }

  /** Takes body data, or a line of the framing. `isLast` is true for the request's final line. */
  add(part: Buffer | string, isLast: boolean): void {
    const data = typeof part === "string" ? "" : part;
    if (!this.#isReleased) {
      this.#heldBytes += data.length;
      this.#toInstance.push(data);
    } else if (data.length > 0 || isLast) {
      for (const piece of [sizeLine(data.length), data, "\r\n"]) this.#toInstance.push(piece);
    }
  }

  /** Puts the request's head before the data. Later calls do nothing. */
  release(isComplete: boolean): void {
    if (this.#isReleased) return;
    this.#isReleased = true;
    const head = this.#site.requestHead(isComplete ? this.#heldBytes : "chunked");
    const isChunk = !isComplete && this.#heldBytes > 0;
    this.#toInstance.prepend(isChunk ? head + sizeLine(this.#heldBytes) : head);
    if (isChunk) this.#toInstance.push("\r\n");
  }
}

function sizeLine(bytes: number): string {
  return `${bytes.toString(16)}\r\n`;
}
