// Exchanges tokens with etcd for the signing methods that CI omits.
import { releaseMethods, testTokens } from "./token-exchange.mjs";

testTokens(releaseMethods);
