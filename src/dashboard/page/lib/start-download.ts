// Hands a download of any size to the browser, which streams it to disk and shows its progress.

import { request } from "./request.ts";

/**
 * Starts the download of `url` if a request for `checkUrl` succeeds, and rejects with its
 * RequestFailure otherwise. The browser would not show the reason for a refusal.
 */
export async function startDownload(url: string, checkUrl: string): Promise<void> {
  await request("GET", checkUrl);
  const link = document.createElement("a");
  link.href = url;
  link.download = "";
  link.click();
}
