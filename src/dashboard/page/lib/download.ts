// Saves a response as a file. Unlike a plain link, it reports a refusal instead of saving the error.

import { request, requestRaw } from "./request.ts";

const revokeDelayMs = 60_000;

/** Fetches `url` into memory and saves it as `fileName`. Rejects with a RequestFailure. */
export async function download(url: string, fileName: string): Promise<void> {
  const response = await requestRaw("GET", url);
  const link = document.createElement("a");
  link.href = URL.createObjectURL(await response.blob());
  link.download = fileName;
  link.click();
  // The browser may read the data only after the user has chosen a folder.
  setTimeout(() => URL.revokeObjectURL(link.href), revokeDelayMs);
}

/**
 * Starts the download of `url` if a request for `checkUrl` succeeds, and rejects with its
 * RequestFailure otherwise. The browser would not show the reason for a refusal. It streams the
 * download to disk and shows its progress, so the size is not limited.
 */
export async function startDownload(url: string, checkUrl: string): Promise<void> {
  await request("GET", checkUrl);
  const link = document.createElement("a");
  link.href = url;
  link.download = "";
  link.click();
}
