import t from "tap";
import { testPeerNetwork } from "./peer-network.contract.ts";
import { startNodes } from "./real-nodes.ts";

t.test("PeerNetwork contract over libp2p", { timeout: 120_000 }, async (t) => {
  testPeerNetwork(t, startNodes);
});
