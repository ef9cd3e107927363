// Exchanges tokens with etcd for one signing method of each family.
import { ciMethods, testTokens } from "./token-exchange.mjs";

testTokens(ciMethods);
