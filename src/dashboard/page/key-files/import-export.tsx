// The Export and Import buttons of the key browser.

import { useState } from "preact/hooks";
import { Icon } from "../components/icon.tsx";
import { usePermissions } from "../lib/use-permissions.ts";
import { ExportDialog } from "./export-dialog.tsx";
import { ImportDialog } from "./import-dialog.tsx";

export function ImportExport(props: { readonly prefix: string; readonly onChanged: () => void }) {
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
