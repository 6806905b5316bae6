import t from "tap";
import { Cell, nodeId } from "../../src/lib/index.ts";
import { type ClusterState, emptyClusterState } from "../../src/model/state/index.ts";
import { watchMembers } from "../../src/node/members.ts";

function createState(names: string, removed = ""): ClusterState {
  const fields = { address: "", labels: {}, eligibility: "active", admittedAtMs: 0 } as const;
  const ids = [...names].map(nodeId);
  const nodes = new Map(ids.map((id) => [id, { ...fields, id, name: id }]));
  return { ...emptyClusterState, nodes, removedNodes: new Set([...removed].map(nodeId)) };
}

t.test("a new node keeps its seeds until it has replayed its own admission", async (t) => {
  const state = new Cell(emptyClusterState);
  const members = watchMembers({ self: nodeId("d"), seeds: [..."abcd"].map(nodeId), state });
  const changes: string[] = [];
  members.subscribe(() => changes.push([...members.get()].sort().join("")));
  for (const names of ["a", "ab", "abc", "abcd"]) state.set(createState(names));
  t.strictSame(changes, [], "the replay changes nothing");
  state.set(createState("acd", "b"));
  state.set(createState("ac", "bd"));
  t.strictSame(changes, ["acd", "ac"], "removals apply, also its own");
});

t.test("a seed is no member once the node is admitted and the state lacks it", async (t) => {
  const state = new Cell(createState("ad"));
  const members = watchMembers({ self: nodeId("d"), seeds: [..."abd"].map(nodeId), state });
  t.strictSame([...members.get()], ["a", "d"]);
});
