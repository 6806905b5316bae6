import t from "tap";
import { testPeerNetwork } from "./peer-network.contract.ts";
import { startNodes } from "./real-nodes.ts";

t.test("PeerNetwork contract over bulk connections", { timeout: 300_000 }, async (t) => {
  testPeerNetwork(t, async (t, count) => {
    const started = await startNodes(t, count, Array(count).fill("current"));
    for (const node of started.nodes) {
      const openStream = node.openStream.bind(node);
      const request = node.request.bind(node);
      node.openStream = (to, protocol, { signal }) =>
        openStream(to, protocol, { signal, isBulk: true });
      node.request = (to, protocol, body, { signal }) =>
        request(to, protocol, body, { signal, isBulk: true });
    }
    return started;
  });
});
