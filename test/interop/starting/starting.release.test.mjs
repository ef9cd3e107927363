// Compares the answers of a starting member with etcd's, for the remaining kinds of start.
import { scenarios } from "../../support/starting-member.mjs";
import { compareScenarios, scenariosInCi } from "./comparison.mjs";

compareScenarios(Object.keys(scenarios).filter((name) => !scenariosInCi.includes(name)));
