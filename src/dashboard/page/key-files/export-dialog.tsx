// The dialog that previews and downloads an export.

import { useState } from "preact/hooks";
import { maxFileKeys } from "../../../operations/key-files/key-file.ts";
import type { ExportPreview } from "../../admin-api.ts";
import { Checkbox } from "../components/controls.tsx";
import { FormDialog } from "../components/dialog.tsx";
import { FailureNotice, Loading, Notice } from "../components/notice.tsx";
import { startDownload } from "../lib/download.ts";
import { formatCount, formatNumberOf } from "../lib/format.ts";
import { withQuery } from "../lib/request.ts";
import { useResource } from "../lib/use-resource.ts";

export function ExportDialog(props: { readonly prefix: string; readonly onClose: () => void }) {
  const { prefix, onClose } = props;
  const [includeCode, setIncludeCode] = useState(false);
  const query = { prefix, includeCode: String(includeCode) };
  const previewUrl = withQuery("/api/export/preview", query);
  const { value, failure } = useResource<ExportPreview>(previewUrl);
  const preview = failure ? undefined : value;
  return (
    <FormDialog
      title={prefix === "" ? "Export all keys" : `Export ${prefix}`}
      action={preview ? `Export ${formatNumberOf(preview.count, "key")}` : "Export"}
      isDisabled={!preview?.count}
      onSubmit={() => startDownload(withQuery("/api/export", query), previewUrl)}
      onClose={onClose}
    >
      <FailureNotice failure={failure} />
      {!value && !failure && <Loading />}
      {preview?.count === 0 && preview.codeCount === 0 && <p>No key starts with this prefix.</p>}
      {preview && preview.count > 0 && (
        <div class="dialog-text">
          <ul class="plain mono export-keys">
            {preview.keys.map((key) => (
              <li key={key}>{key}</li>
            ))}
            {preview.count > preview.keys.length && (
              <li class="muted">and {formatCount(preview.count - preview.keys.length)} more</li>
            )}
          </ul>
          <p>
            The JSON file holds the keys and values at one revision,{" "}
            <strong>including secrets</strong>. Keys that have a lease are marked, and an import
            skips them by default.
          </p>
        </div>
      )}
      {(includeCode || Boolean(preview?.codeCount)) && (
        <Checkbox isChecked={includeCode} onChange={setIncludeCode}>
          Include the workers' stored code
        </Checkbox>
      )}
      {preview && preview.count > maxFileKeys && (
        <Notice tone="warn">
          An import accepts at most {formatCount(maxFileKeys)} keys. Export longer prefixes
          separately.
        </Notice>
      )}
    </FormDialog>
  );
}
