// The smoke test: starts an embedded member on disk and uses put, get and watch through a client.
module.exports = async function job({ Client, Portal }) {
  const portal = await Portal.start({ dataDir: "./embedded" });
  const client = new Client({ endpoints: portal.endpoints });
  try {
    const watcher = client.watch("greeting");
    await watcher.ready;
    await portal.client.put("greeting", "hello");
    const { text } = await client.get("greeting");
    for await (const { kv } of watcher) return `got ${text}, saw ${kv.text}`;
  } finally {
    await client.close();
    await portal.close();
  }
};
