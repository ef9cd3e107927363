// Compares the answers of a starting member with etcd's, for a new member and an existing one.
import { compareScenarios, scenariosInCi } from "./comparison.mjs";

compareScenarios(scenariosInCi);
