// Fetches a URL from a member, with limits on time and size. Members that use a private CA or
// client certificates need a different implementation, passed as the plugin's `fetchText` option.

const maxBytes = 8 * 1024 * 1024;

export async function fetchText(url: string, timeoutMs: number): Promise<string> {
  const response = await fetch(url, { signal: AbortSignal.timeout(timeoutMs), redirect: "error" });
  if (!response.ok || !response.body)
    throw new Error(`${url} responded with status ${response.status}`);
  const decoder = new TextDecoder();
  let [text, bytes] = ["", 0];
  for await (const chunk of response.body) {
    bytes += chunk.length;
    if (bytes > maxBytes) throw new Error(`the response from ${url} exceeds ${maxBytes} bytes`);
    text += decoder.decode(chunk, { stream: true });
  }
  return text;
}
