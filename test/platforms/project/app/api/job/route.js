// A Next.js route that runs a step inside the Next.js server.
import { runStep } from "../../../steps.mjs";

export async function POST(request) {
  const { step, folder, flags } = await request.json();
  return new Response(await runStep(step, folder, flags).catch((error) => error.stack));
}
