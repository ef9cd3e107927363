// The real time of day, even while a test has replaced `Date`. A member needs it for request ids,
// which must differ after a restart, and for certificates, which OpenSSL checks against real time.

import { deserialize, serialize } from "node:v8";

/**
 * Returns the milliseconds since 1970. A copy of any date, even a fake one, is an instance of the
 * engine's own class.
 */
export const realDateNow: () => number = deserialize(serialize(new Date())).constructor.now;
