// Lists the readable prefixes when the user cannot read the requested one.

import { Icon } from "../components/icon.tsx";
import { Empty } from "../components/notice.tsx";
import { usePermissions } from "../lib/use-permissions.ts";
import { type KeyListing, linkToKeys, listingOf } from "./key-listing.ts";

/** The links keep the search of `listing`, if there is one. */
export function OwnPrefixes({ listing = listingOf({}) }: { readonly listing?: KeyListing }) {
  const { prefixes = [] } = usePermissions();
  if (prefixes.length === 0) return <Empty title="You do not have permission to read these keys" />;
  return (
    <>
      <p class="hint level-hint">You can read keys with these prefixes:</p>
      <ul class="names">
        {prefixes.map((prefix) => (
          <li key={prefix}>
            <a data-row href={linkToKeys({ ...listing, prefix })}>
              <Icon name="folder" />
              <span class="name">{prefix}</span>
            </a>
          </li>
        ))}
      </ul>
    </>
  );
}
