// Reads and writes the certificates and locks in Caddy's file storage, like a second Caddy that
// shares the directory. The layout is certmagic's, and is the same from Caddy 2.6 to 2.11.
//
// The directory belongs to Caddy's user, who parses visitors' traffic, and the agent may be root. No
// access therefore follows a link, and only a certificate with its own key is ever read from there.

import { createPrivateKey, X509Certificate } from "node:crypto";
import { basename, dirname } from "node:path";
import { readEntry, replaceEntry, withEntry } from "../../../io/disk/untrusted-tree.ts";
import type { Certificate } from "../../shared/model/door-records.ts";

const defaultDirectory = "https://acme-v02.api.letsencrypt.org/directory";
const maxFileBytes = 32_768;
/** Caddy breaks a lock this long after the time that the lock states. */
const staleAfterMs = 10_000;

export class CaddyStorage {
  /** Caddy's name for the ACME server. It keeps the certificates of each server apart. */
  readonly authority: string;
  readonly #path: string;

  constructor(path: string, acmeDirectory = defaultDirectory) {
    const address = acmeDirectory.toLowerCase().replace(/^\w+:\/\/|\/*([?#].*)?$/g, "");
    this.authority = address.replace(/[/:]/g, "-").replace(/\.\.|[^\w@.-]/g, "");
    this.#path = path;
  }

  /** Resolves to undefined if the files are missing or invalid, as they are while Caddy writes them. */
  async read(name: string): Promise<Certificate | undefined> {
    const read = (type: string) => this.#withFile(name, type, (it) => readEntry(it, maxFileBytes));
    try {
      const [crt, key, json] = [await read("crt"), await read("key"), await read("json")];
      const leaf = new X509Certificate(crt);
      const isValid = leaf.checkHost(name) && leaf.checkPrivateKey(createPrivateKey(key));
      if (!isValid || !JSON.parse(json)) return undefined;
      return {
        crt,
        key,
        json,
        startMs: Date.parse(leaf.validFrom),
        endMs: Date.parse(leaf.validTo),
      };
    } catch {
      return undefined;
    }
  }

  /** A certificate beside another key would keep Caddy from starting, so it is removed first. */
  async write(name: string, certificate: Certificate): Promise<void> {
    await this.#withFile(name, "crt", (path) => replaceEntry(path, undefined));
    for (const type of ["key", "json", "crt"] as const)
      await this.#withFile(name, type, (path) => replaceEntry(path, certificate[type]));
  }

  /** Keeps Caddy from ordering the name's certificate before `untilMs`. With 0, it may order at once. */
  lock(name: string, untilMs: number): Promise<void> {
    const text = untilMs
      ? JSON.stringify({ updated: new Date(untilMs - staleAfterMs) })
      : undefined;
    return this.#with(`locks/issue_cert_${name}.lock`, (path) => replaceEntry(path, text));
  }

  #withFile<Result>(name: string, type: string, use: (path: string) => Promise<Result>) {
    return this.#with(`certificates/${this.authority}/${name}/${name}.${type}`, use);
  }

  #with<Result>(relative: string, use: (path: string) => Promise<Result>) {
    return withEntry(dirname(this.#path), `${basename(this.#path)}/${relative}`, use);
  }
}
