// The flags of TLS versions: etcd's two names, or nothing for what is usual.

import { choice, type Flag, FlagValueError } from "./flag.ts";

const versions = ["", "TLS1.2", "TLS1.3"] as const;

export type TlsVersion = (typeof versions)[number];

export function tlsVersion(defaultValue: TlsVersion, help: string): Flag<TlsVersion> {
  const flag = choice(versions, help);
  const parse = (value: string): TlsVersion => {
    const found = versions.find((one) => one === value);
    if (found !== undefined) return found;
    throw new FlagValueError(`unexpected TLS version "${value}" (must be one of: TLS1.2, TLS1.3)`);
  };
  return { ...flag, defaultValue, defaultText: defaultValue, parse };
}
