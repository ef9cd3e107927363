// RUNTIME main.mjs crash|restart|libraries DIRECTORY [FLAGS_AS_JSON]
//
// There is no top-level await, because this file is also bundled as CommonJS.
import process from "node:process";
import { runStep } from "./steps.mjs";

const [step, folder, flags = "{}"] = process.argv.slice(2);
runStep(step, folder, JSON.parse(flags)).then(
  (text) => console.log(text),
  (error) => {
    console.error(error);
    process.exit(1);
  },
);
