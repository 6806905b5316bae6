import t from "tap";
import { Cell, nodeId } from "../../../src/lib/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { maxClusterVersion } from "../../../src/model/state/index.ts";
import { createNodeAdmitter } from "../../../src/node/pki/admit.ts";
import { hashSecret } from "../../../src/node/pki/tokens.ts";
import { parseRouteTables } from "../../../src/proxy/discovery/host-routes.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { applyAll, bootstrap, clusterOf } from "../../builders.ts";

t.test("a node joins only if its version and its routes suit the cluster", async (t) => {
  const clock = new VirtualClock();
  const token = {
    ...({ id: "t1", role: "node", secretHash: hashSecret("s") } as const),
    ...{ expiresAtMs: clock.now() + 1_000, createdAtMs: clock.now() },
  };
  const state = new Cell(applyAll([{ kind: "put_token", token }], clusterOf("n1")));
  const admit = createNodeAdmitter({
    isDown: async () => false,
    state,
    submit: async (command) => {
      const { state: next, outcome } = apply(state.get(), state.get().index + 1, command);
      state.set(next);
      return outcome;
    },
    now: () => clock.now(),
  });
  const join = (name: string, clusterVersion: number, routes = "") =>
    admit(
      {
        nodeId: nodeId(name),
        name,
        address: `${name}:1`,
        labels: {},
        tokenId: "t1",
        secret: "s",
        rules: clusterVersion,
        routes: parseRouteTables(routes),
      },
      { signal: new AbortController().signal },
    );
  const { addresses } = applyAll([{ ...bootstrap, addressRange: "10.56.0.0/15" }]);
  state.set({ ...state.get(), ...(addresses && { addresses }) });
  t.equal((await join("n2", maxClusterVersion)).length, 2);
  await t.rejects(join("n3", maxClusterVersion - 1), {
    message: /older than the cluster's.*Install the version/,
  });
  t.equal((await join("n4", maxClusterVersion + 1)).length, 3);

  await t.rejects(join("n5", maxClusterVersion, "10.57.0.0/24 dev wg0"), {
    message: /range 10\.56\.0\.0\/15 overlaps this host's route to 10\.57\.0\.0\/24 on wg0/,
  });
  t.equal(
    (await join("n5", maxClusterVersion, "10.0.0.0/24 dev eth0\n0.0.0.0/1 dev tun0")).length,
    4,
  );
});

t.test(
  "a rejoining host replaces its former node only if that is down, has its name, and may be removed",
  async (t) => {
    const token = { id: "t1", role: "node", secretHash: hashSecret("s") } as const;
    const formerId = nodeId("n2");
    const state = new Cell(
      applyAll(
        [
          { kind: "put_token", token: { ...token, expiresAtMs: 1_000, createdAtMs: 0 } },
          { kind: "label_node", nodeId: formerId, labels: { disk: "ssd" } },
        ],
        clusterOf("n1", "n2"),
      ),
    );
    let isFormerDown = false;
    const admit = createNodeAdmitter({
      state,
      submit: async (command) => {
        const { state: next, outcome } = apply(state.get(), state.get().index + 1, command);
        state.set(next);
        return outcome;
      },
      isDown: async () => isFormerDown,
      now: () => 0,
    });
    const rejoin = (id: string, name: string, { secret = "s", mayRemoveFormer = true } = {}) => {
      const node = { nodeId: nodeId(id), name, address: `${id}:1`, labels: {}, formerId };
      return admit(
        { ...node, tokenId: "t1", secret, rules: maxClusterVersion, routes: [], mayRemoveFormer },
        new AbortController(),
      );
    };
    await t.rejects(rejoin("new", "n2"), { code: "name_taken" }, "the original is running");
    isFormerDown = true;
    await t.rejects(rejoin("new", "n2", { secret: "wrong" }), { code: "token_invalid" });
    const unconfirmed = { mayRemoveFormer: false };
    await t.rejects(rejoin("new", "n2", unconfirmed), { code: "removal_unconfirmed" });
    await rejoin("clone", "n3", unconfirmed);
    t.ok(state.get().nodes.has(formerId), "none of these has removed the original");
    await rejoin("new", "n2");
    t.ok(state.get().removedNodes.has(formerId));
    t.strictSame(state.get().nodes.get(nodeId("new"))?.labels, { disk: "ssd" });
  },
);
