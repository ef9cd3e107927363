// Runs the Helm chart on a Kubernetes node. The files in chart/ that end in .test.mjs need no node.
import { join } from "node:path";
import { describeOnNode } from "./node/describe-on-node.mjs";

describeOnNode(join(import.meta.dirname, "chart/scenarios.mjs"));
