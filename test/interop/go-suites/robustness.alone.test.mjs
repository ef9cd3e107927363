import { ciScenarios, declareScenarios } from "./robustness.mjs";

declareScenarios(ciScenarios);
