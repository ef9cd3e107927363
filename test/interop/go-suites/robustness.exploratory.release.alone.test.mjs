import { declareScenarios, exploratoryScenarios } from "./robustness.mjs";

declareScenarios(exploratoryScenarios);
