import t from "tap";
import { Cell, nodeId, silentLogger } from "../../../src/lib/index.ts";
import { systemClock as clock } from "../../../src/lib/io/system.ts";
import { serveAddressConfirmation } from "../../../src/node/identity/confirm-address.ts";
import { createMemoryNetwork } from "../../../src/transport/index.ts";
import { clusterOf } from "../../builders.ts";

const { signal } = new AbortController();
const address = "10.0.0.9:7946";

/** `starting` does not serve the protocol yet, and `down` does not run. */
type Peer = "reaches" | "blocked" | "starting" | "down";

/** Returns whether the peers confirm the address of n0. */
async function confirmWith(peers: readonly Peer[]): Promise<boolean> {
  const hub = createMemoryNetwork();
  const names = peers.map((_, i) => `n${i + 1}`);
  const state = new Cell(clusterOf("n0", ...names));
  const serve = (name: string, isOpen: boolean) =>
    serveAddressConfirmation({
      self: nodeId(name),
      state,
      network: hub.join(nodeId(name)),
      clock,
      logger: silentLogger,
      signal,
      reachesNode: async (node, at) => isOpen && node === "n0" && at === address,
    });
  for (const [i, peer] of peers.entries()) {
    if (peer === "starting") hub.join(nodeId(`n${i + 1}`));
    else if (peer !== "down") serve(`n${i + 1}`, peer === "reaches");
  }
  return await serve("n0", true)(address);
}

t.test("one peer that reaches the node confirms its address", async (t) => {
  t.equal(await confirmWith(["blocked", "down", "reaches"]), true);
  t.equal(await confirmWith(["down", "down", "down", "reaches"]), true, "connected peers first");
  t.equal(await confirmWith(["blocked", "blocked"]), false);
  t.equal(await confirmWith(["down"]), false);
  t.equal(await confirmWith(["starting"]), false);
});

t.test("no confirmation is needed for a single node", async (t) => {
  t.equal(await confirmWith([]), true);
});
