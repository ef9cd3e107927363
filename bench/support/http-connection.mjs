// A keep-alive HTTP/1.1 connection for generating load. It needs a fraction of the CPU time of
// node:http, which matters because the load shares two cores with the servers.
import { connect } from "node:net";

export class HttpConnection {
  #socket;
  #received = "";
  #pending;

  constructor(port) {
    this.#socket = connect(port, "127.0.0.1").setNoDelay().setEncoding("latin1");
    this.#socket.on("data", (text) => this.#receive(text));
    this.#socket.on("error", (error) => this.#pending?.reject(error));
    this.#socket.on("close", () => this.#pending?.reject(new Error("the connection closed")));
  }

  /**
   * Resolves to the whole response, which must have a Content-Length. Rejects unless its status is
   * 200. Each line of `headers` ends with CRLF.
   */
  get(path, headers) {
    return new Promise((resolve, reject) => {
      this.#pending = { resolve, reject };
      this.#socket.write(`GET ${path} HTTP/1.1\r\nHost: localhost\r\n${headers}\r\n`);
    });
  }

  close() {
    this.#socket.destroy();
  }

  #receive(text) {
    this.#received += text;
    const response = this.#received;
    const headEnd = response.indexOf("\r\n\r\n");
    if (headEnd < 0) return;
    if (response.length < headEnd + 4 + Number(/Content-Length: (\d+)/.exec(response)?.[1])) return;
    this.#received = "";
    if (response.startsWith("HTTP/1.1 200")) this.#pending.resolve(response);
    else this.#pending.reject(new Error(`a request failed:\n${response}`));
  }
}
