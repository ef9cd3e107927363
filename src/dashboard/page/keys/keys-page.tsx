// The key browser. One level of keys or the results of a search are listed on the left, and the
// selected key is shown on the right. When no key is selected, the right side shows live changes
// under the prefix. A phone shows one side at a time.

import { useLayoutEffect, useState } from "preact/hooks";
import { Header } from "../components/header.tsx";
import { Icon } from "../components/icon.tsx";
import { ExportDialog } from "../key-files/export-dialog.tsx";
import { ImportDialog } from "../key-files/import-dialog.tsx";
import { goTo, type Route } from "../lib/route.ts";
import { listenForShortcuts } from "../lib/shortcuts.ts";
import { useStore } from "../lib/store.ts";
import { usePermissions } from "../lib/use-permissions.ts";
import { visibleText } from "../lib/visible-text.ts";
import { keptDrafts } from "./kept-drafts.ts";
import { canonicalKey, type KeyListing, linkToKeys, listingOf } from "./key-listing.ts";
import { KeyPanel } from "./key-panel.tsx";
import { LevelList } from "./level-list.tsx";
import { LiveChanges } from "./live-changes.tsx";
import { NewKey } from "./new-key.tsx";
import { PrefixField } from "./prefix-field.tsx";
import { SearchResults } from "./search-results.tsx";
import { UploadDialog } from "./upload-dialog.tsx";

export function KeysPage({ query }: { readonly query: Route["query"] }) {
  const listing = listingOf(query);
  const { prefix } = listing;
  const listLink = linkToKeys(listing);
  const selected = query.key === undefined ? undefined : canonicalKey(query.key);
  const [dialog, setDialog] = useState<"new" | "upload">();
  const { mayWriteSome } = usePermissions();
  const [changes, setChanges] = useState({ own: 0, others: 0 });
  useLayoutEffect(
    () =>
      listenForShortcuts({
        n: () => mayWriteSome && setDialog("new"),
        f: () => document.querySelector<HTMLInputElement>("[data-find]")?.focus(),
        Escape: () => selected !== undefined && goTo(listLink),
      }),
    [listLink, selected, mayWriteSome],
  );
  const changed = () => setChanges(({ own, others }) => ({ own: own + 1, others }));
  const seen = () => setChanges(({ own, others }) => ({ own, others: others + 1 }));
  const close = () => setDialog(undefined);
  return (
    <>
      <Header title="Keys" lead={<DraftLinks listing={listing} />}>
        <ImportExport prefix={prefix} onChanged={changed} />
        {mayWriteSome && (
          <>
            <button type="button" onClick={() => setDialog("upload")}>
              <Icon name="upload" /> Upload
            </button>
            <button type="button" class="primary" onClick={() => setDialog("new")}>
              <Icon name="plus" /> New key
            </button>
          </>
        )}
      </Header>
      <div class={`keys-page${selected === undefined ? "" : " has-key"}`}>
        <section class="card level" aria-label="Key list">
          <PrefixField listing={listing} />
          {listing.search === "" ? (
            <LevelList prefix={prefix} selected={selected} changes={changes} onChanged={changed} />
          ) : (
            <SearchResults key={listLink} listing={listing} selected={selected} />
          )}
        </section>
        {selected === undefined ? (
          <LiveChanges key={prefix} listing={listing} onChanged={seen} />
        ) : (
          <KeyPanel key={selected} name={selected} listLink={listLink} onChanged={changed} />
        )}
      </div>
      {dialog === "new" && <NewKey prefix={prefix} onClose={close} onChanged={changed} />}
      {dialog === "upload" && (
        <UploadDialog target={{ prefix }} onClose={close} onChanged={changed} />
      )}
    </>
  );
}

/** Links to the keys that have unsaved text. */
function DraftLinks({ listing }: { readonly listing: KeyListing }) {
  const keys = [...useStore(keptDrafts).keys()];
  if (keys.length === 0) return null;
  return (
    <span class="draft-links">
      Not saved yet:
      {keys.map((key) => (
        <a key={key} href={linkToKeys(listing, key)}>
          {visibleText(key)}
        </a>
      ))}
    </span>
  );
}

/** The Export and Import buttons of the key browser. */
function ImportExport(props: { readonly prefix: string; readonly onChanged: () => void }) {
  const [open, setOpen] = useState<"export" | "import">();
  const { mayWriteSome } = usePermissions();
  const close = () => setOpen(undefined);
  return (
    <>
      <button type="button" onClick={() => setOpen("export")}>
        <Icon name="download" /> Export
      </button>
      {mayWriteSome && (
        <button type="button" onClick={() => setOpen("import")}>
          <Icon name="upload" /> Import
        </button>
      )}
      {open === "export" && <ExportDialog prefix={props.prefix} onClose={close} />}
      {open === "import" && <ImportDialog onChanged={props.onChanged} onClose={close} />}
    </>
  );
}
