// Decides which values `portal history` and `portal revert` keep off the screen.

import { latin1Bytes } from "../../base/bytes.ts";
import type { Client } from "../../client/client.ts";
import type { ByteString } from "../../operations/key-files/byte-string.ts";
import { SecretKeys } from "../../operations/key-files/secret-keys.ts";
import { nameLooksSecret } from "../../scheduler/shared/model/looks-secret.ts";

export const hiddenValue = "(hidden; see --show-secrets)";

export type IsHidden = (key: ByteString) => boolean;

/** Names count too, because the worker that declared a secret may have been deleted with it. */
export async function hiddenKeys(client: Client, showSecrets = false): Promise<IsHidden> {
  if (showSecrets) return () => false;
  const secrets = await new SecretKeys().read(client);
  return (key) => nameLooksSecret(key, "key") || secrets.has(latin1Bytes(key));
}
