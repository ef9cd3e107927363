// Lists the readable prefixes when the user cannot read the requested one.

import { Empty } from "../components/empty.tsx";
import { Icon } from "../components/icon.tsx";
import { linkTo } from "../lib/route.ts";
import { usePermissions } from "../lib/use-permissions.ts";

export function OwnPrefixes() {
  const { prefixes = [] } = usePermissions();
  if (prefixes.length === 0) return <Empty title="You do not have permission to read these keys" />;
  return (
    <>
      <p class="hint level-hint">You can read keys with these prefixes:</p>
      <ul class="names">
        {prefixes.map((prefix) => (
          <li key={prefix}>
            <a data-row href={linkTo(["keys"], { prefix })}>
              <Icon name="folder" />
              <span class="name">{prefix}</span>
            </a>
          </li>
        ))}
      </ul>
    </>
  );
}
