// Compares the answers of a starting member with etcd's, for a new member.
import { compareScenarios, scenariosInCi } from "./comparison.mjs";

compareScenarios(scenariosInCi);
