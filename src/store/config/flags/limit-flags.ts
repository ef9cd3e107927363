// The flags of Portal's limits against overload; etcd has none of them. A client is everybody behind one address.

import { number, text } from "./flag.ts";

const mebibyte = 1024 * 1024;

export const limitFlags = {
  "limit-calls": number(400_000, "Calls under way at a time, streams included; 0: no limit."),
  "limit-client-calls": number(100_000, "The same of one client address."),
  "limit-bytes": number(512 * mebibyte, "Bytes of requests under way at a time; 0: no limit."),
  "limit-client-bytes": number(256 * mebibyte, "The same of one client address."),
  "limit-watchers": number(4_000_000, "Watchers at a time; 0: no limit."),
  "limit-client-watchers": number(1_000_000, "The same of one client address."),
  "limit-ranges": number(
    2000,
    "Long ranges at a time, those of more than a page of 1000 keys or a mebibyte; 0: no limit.",
  ),
  "limit-client-ranges": number(1000, "The same of one client address."),
  "limit-range-bytes": number(
    256 * mebibyte,
    "Memory for replies to long ranges; those that find none are read twice.",
  ),
  "limits-file": text("", "YAML file with rates and quotas per user, key prefix and client."),
} as const;
