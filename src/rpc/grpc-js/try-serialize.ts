// Runs an application's serializer, on the client or the server. The result is checked because only
// bytes may reach a connection that other calls share.

import type { Serialize } from "./definitions.ts";
import { messageOf } from "./statuses.ts";

/** Returns the serialized bytes, or an error message if serialization failed. */
export function trySerialize<Message>(
  serialize: Serialize<Message>,
  message: Message,
): Buffer | string {
  try {
    const bytes = serialize(message);
    return ArrayBuffer.isView(bytes) ? bytes : "the serializer returned no Buffer";
  } catch (error) {
    return String(messageOf(error));
  }
}
