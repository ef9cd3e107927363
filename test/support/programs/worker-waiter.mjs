// A worker thread for test/worker.process.test.ts that only waits for its abort signal.
export default async function main(worker) {
  const { signal } = worker;
  worker.ready();
  await new Promise((resolve) => signal.addEventListener("abort", resolve));
  console.log("good bye");
}
