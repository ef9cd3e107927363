// Detects an address that the caller has given under a name that is not an option. Other unknown
// options only cause a warning. This one must be an error, because the connection would go to the
// default address, and writes would reach the wrong server.

import { editDistance } from "../text/edit-distance.ts";

const qualifier = /^(etcd(ctl)?|portal|client|cluster|server|base|remote|seed|grpc)+/;
const addressWord =
  /^(endpoint|host(name)?(port)?|port|ur[il]|addr(ess)?|ip(address)?|server|node|member|peer|seed|target|socket(path)?|connection(string)?|cluster|etcd)(e?s|list)?$/;
/** A class may define these as getters, which are not enumerable. */
const commonNames = ["hosts", "host", "hostname", "endpoint", "address", "url"];

/**
 * Returns the name of an option that gives an address although `own`, the real option, is unset.
 * `fallback` is the "host:port" that applies in that case. An option that agrees with it is
 * harmless and is not reported. The options in `except` have another meaning.
 */
export function findStrayAddress(
  options: unknown,
  own: string,
  fallback: string,
  except: readonly string[] = [],
): string | undefined {
  if (typeof options !== "object" || options === null) return undefined;
  const given = options as Readonly<Record<string, unknown>>;
  if (given[own]) return undefined;
  const names = [...commonNames];
  for (const name in given) names.push(name);
  const agreeing = [fallback, ...fallback.split(":")];
  return names.find((name) => {
    if (except.includes(name)) return false;
    const isNamed = isAddressName(name);
    return textsOf(given[name], /ports?$/i.test(name), isNamed).some(
      (text) => (isNamed || /:2379\b/.test(text)) && !agreeing.includes(normalize(text)),
    );
  });
}

/**
 * Returns the name of an environment variable, such as PORTAL_ENDPOINT, that starts with `prefix`
 * and gives an address other than `fallback`. Call it only if the real variable is unset.
 */
export function findStrayVariable(
  environment: Readonly<Record<string, string | undefined>>,
  prefix: RegExp,
  fallback: string,
): string | undefined {
  // Kubernetes sets PORTAL_PORT for a service named portal. The other words are usually names.
  const unrelated = /_(PORT|NODE|MEMBER|CLUSTER|TARGET)$/i;
  const candidates = Object.entries(environment).filter(
    ([name, value = ""]) =>
      prefix.test(name) &&
      !unrelated.test(name) &&
      isAddressName(name) &&
      // An application may have its own PORTAL_URL or PORTAL_HOST, which is not meant for Portal.
      (/^ETCDCTL_|ENDPOINT/i.test(name) || /:2379\b/.test(value)),
  );
  return findStrayAddress(Object.fromEntries(candidates), "endpoints", fallback);
}

/** Returns true for names such as `hosts`, `etcdUrl` and `ENDPOINT`, and for typos of `endpoints`. */
function isAddressName(name: string): boolean {
  const word = name.toLowerCase().replace(/[^a-z]/g, "");
  return [word, word.replace(qualifier, "")].some(
    (one) => addressWord.test(one) || editDistance(one, "endpoints") <= 2,
  );
}

/**
 * Returns the parts of a value that could be addresses. Counts and switches, such as `nodes: 3`,
 * have none. Objects such as `{ host, port }` are searched one level deep if `opensObjects` is set.
 */
function textsOf(value: unknown, isPort: boolean, opensObjects: boolean): string[] {
  if (!value) return [];
  if (typeof value === "string" || value instanceof URL || (isPort && typeof value === "number"))
    return [String(value)];
  if (Array.isArray(value) || value instanceof Set)
    return [...value].flatMap((one) => textsOf(one, isPort, opensObjects));
  if (typeof value !== "object" || !opensObjects) return [];
  return Object.entries(value).flatMap(([name, inner]) =>
    isAddressName(name) ? textsOf(inner, /port$/i.test(name), false) : [],
  );
}

function normalize(text: string): string {
  return text
    .trim()
    .replace(/^http:\/\/|\/$/g, "")
    .replace(/^(localhost\b|0\.0\.0\.0\b|::$)/, "127.0.0.1");
}
