// A member's page over HTTP, with an end in time and in bytes. TLS with certificates of one's own needs another one:
// see `fetchText` in the plugin's options.

const maxBytes = 8 * 1024 * 1024;

export async function fetchText(url: string, timeoutMs: number): Promise<string> {
  const response = await fetch(url, { signal: AbortSignal.timeout(timeoutMs), redirect: "error" });
  if (!response.ok || !response.body) throw new Error(`${url} answered ${response.status}`);
  const decoder = new TextDecoder();
  let [text, bytes] = ["", 0];
  for await (const chunk of response.body) {
    bytes += chunk.length;
    if (bytes > maxBytes) throw new Error(`${url} is too large a page`);
    text += decoder.decode(chunk, { stream: true });
  }
  return text;
}
