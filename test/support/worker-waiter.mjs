// What test/worker.process.test.ts runs in a thread: it does nothing but wait for its end.
export default async function main(worker) {
  const { signal } = worker;
  worker.ready();
  await new Promise((resolve) => signal.addEventListener("abort", resolve));
  console.log("good bye");
}
