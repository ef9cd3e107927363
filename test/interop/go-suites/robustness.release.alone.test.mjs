// Runs the scenarios of etcd's robustness suite that CI omits.
import { declareScenarios, releaseScenarios } from "./robustness.mjs";

declareScenarios(releaseScenarios);
