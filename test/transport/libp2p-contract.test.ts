import t from "tap";
import { testPeerNetwork } from "./peer-network.contract.ts";
import { startNodes } from "./real-nodes.ts";

// Twenty seconds where nothing else runs.
t.setTimeout(120_000);

t.test("over libp2p", async (t) => {
  testPeerNetwork(t, startNodes);
});
