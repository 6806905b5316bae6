import t from "tap";
import { findShareableEnvelopes, keysNeededOn } from "../../../src/features/secrets/index.ts";
import { nodeId } from "../../../src/lib/index.ts";
import type { ClusterState } from "../../../src/model/state/index.ts";
import { clusterOf } from "../../builders.ts";

t.test("only the fallback reporters get keys, and only those of receivers", async (t) => {
  const record = (key: string) => ({
    name: "ops",
    credentials: { key, box: "" },
    generation: 1,
    version: 1,
  });
  const state: ClusterState = {
    ...clusterOf("n1", "n2", "n3"),
    maxVoters: 1,
    automations: {
      receiver: [
        { ...record("r"), kind: "receiver", spec: { format: "json", severity: "broken" } },
      ],
      heartbeat: [{ ...record("h"), kind: "heartbeat", spec: { intervalMs: 1_000 } }],
    },
  };
  t.strictSame(
    ["n2", "n3"].map((name) => [...keysNeededOn(state, nodeId(name))]),
    [["r"], []],
  );
  const count = (name: string) =>
    findShareableEnvelopes(state, { kind: "automation", name }).length;
  t.strictSame(["receiver/ops", "heartbeat/ops"].map(count), [1, 0]);
});
