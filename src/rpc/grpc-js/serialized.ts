// Runs a program's serializer, on either end. Nothing but bytes may reach a connection that other calls share.

import type { Serialize } from "./definitions.ts";
import { messageOf } from "./statuses.ts";

/** The bytes, or as a text why there are none. */
export function serialized<Message>(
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
