import t from "tap";
import { nodeId, serviceKey, taskId } from "../../../src/lib/index.ts";
import type { PortSpec } from "../../../src/model/spec/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import type { ClusterState, Command, Token } from "../../../src/model/state/index.ts";
import {
  applyAll,
  bootstrap,
  clusterNode,
  clusterOf,
  serviceSpec,
  task,
  template,
  updateTasks,
} from "../../builders.ts";
import { matchWhole } from "../../match-whole.ts";
import { describeOutcome, stateAfter } from "./states.ts";

const web = serviceKey("shop", "web");

function outcome(state: ClusterState, command: Command) {
  return apply(state, state.index + 1, command).outcome;
}

function put(...specs: Parameters<typeof serviceSpec>[0][]): Command {
  return { kind: "put_services", specs: specs.map((each) => serviceSpec(each)), nowMs: 5 };
}

t.test("services", async (t) => {
  t.test("resubmitting the same spec changes only the index", async (t) => {
    const once = applyAll([put({})], clusterOf("n1"));
    const twice = applyAll([put({})], once);
    t.equal(twice.services.get(web), once.services.get(web));
  });

  t.test(
    "a changed template creates a revision, but a changed replica count or label does not",
    async (t) => {
      const first = applyAll([put({})], clusterOf("n1"));
      const scaled = applyAll([put({ mode: { kind: "replicated", replicas: 5 } })], first);
      t.equal(scaled.services.get(web)?.revision, 1);
      const labelled = applyAll([put({ labels: { tier: "front" } })], first);
      t.equal(labelled.services.get(web)?.revision, 1);
      const changed = applyAll([put({ template: template({ image: "web:2" }) })], first);
      t.equal(changed.services.get(web)?.revision, 2);
      t.equal(changed.services.get(web)?.templates.get(1)?.image, "web:1");
    },
  );

  t.test("put_services is atomic", async (t) => {
    const port = {
      target: 80,
      published: 8080,
      protocol: "tcp",
      mode: "ingress",
      appProtocol: "auto",
    } as const;
    const before = applyAll([put({ name: "old", ports: [port] })], clusterOf("n1"));
    const command = put({ name: "fine" }, { name: "clash", ports: [port] });
    t.match(outcome(before, command), { kind: "rejected", code: "port_taken", message: /8080/ });
    t.notOk(applyAll([command], before).services.has(serviceKey("shop", "fine")));
  });

  t.test("a port or route in use is rejected with its owner and a remedy", async (t) => {
    const port = { target: 80, published: 8080, protocol: "tcp", mode: "ingress" } as const;
    const ports = [{ ...port, appProtocol: "auto" } as const];
    const ingress = [{ host: "a.example", path: "/", port: 80 }];
    const before = applyAll(
      [put({ name: "web", ports }, { name: "site", ingress })],
      clusterOf("n1"),
    );
    // This name sorts before the owner's, but the existing service keeps the port.
    const clash = put({ namespace: "blog", name: "api", ports });
    t.match(outcome(before, clash), {
      code: "port_taken",
      message:
        "Service blog/api cannot have the published port 8080/tcp: service shop/web has it. Publish another port, or remove that service: skein rm shop/web",
    });
    t.match(outcome(before, put({ name: "zoo", ingress })), {
      code: "port_taken",
      message:
        "Service shop/zoo cannot have the host name and path a.example/: service shop/site has it. Choose another host name or path, or remove that service: skein rm shop/site",
    });
  });

  t.test("removing a service stops its tasks and records the index", async (t) => {
    const state = applyAll(
      [put({}), updateTasks({ create: [task()] }), { kind: "remove_services", services: [web] }],
      clusterOf("n1"),
    );
    t.notOk(state.services.has(web));
    t.match(state.tasks.get(taskId("t1")), { desired: "stopped", stoppedAtIndex: state.index });
  });
});

t.test("tasks", async (t) => {
  const base = applyAll([put({})], clusterOf("n1", "n2"));

  t.test("a plan based on an older service version is stale", async (t) => {
    const plan = updateTasks({ basedOn: { [web]: base.index - 1 }, create: [task()] });
    t.match(outcome(base, plan), { kind: "rejected", code: "stale" });
  });

  t.test("two leaders cannot both fill one slot", async (t) => {
    const plan = (id: string) =>
      updateTasks({ basedOn: { [web]: base.index }, create: [task({ id: taskId(id) })] });
    const after = applyAll([plan("a")], base);
    t.match(outcome(after, plan("b")), { kind: "rejected", code: "stale" });
    t.equal(applyAll([plan("b")], after).tasks.size, 1);
  });

  t.test("a start-first update may run old and new tasks in one slot", async (t) => {
    const second = applyAll(
      [updateTasks({ create: [task()] }), put({ template: template({ image: "web:2" }) })],
      base,
    );
    const create = [task({ id: taskId("t2"), revision: 2 })];
    t.match(outcome(second, updateTasks({ create })), { kind: "accepted" });
  });

  t.test("a stopped task keeps its first stop reason", async (t) => {
    const stop = (reason: string) => updateTasks({ stop: [{ id: taskId("t1"), reason }] });
    const state = applyAll([updateTasks({ create: [task()] }), stop("one"), stop("two")], base);
    t.match(state.tasks.get(taskId("t1")), { stopReason: "one", stoppedAtIndex: state.index - 1 });
  });

  t.test("a rollback restores the previous template as a new revision", async (t) => {
    const state = applyAll(
      [
        put({ template: template({ image: "web:2" }) }),
        updateTasks({ rollouts: [{ service: web, state: "rolled_back" }] }),
      ],
      base,
    );
    t.match(state.services.get(web), {
      revision: 3,
      rollout: "rolled_back",
      spec: { template: { image: "web:1" } },
    });
  });
});

t.test("nodes and tokens", async (t) => {
  const token: Token = {
    id: "k1",
    role: "node",
    secretHash: "0".repeat(64),
    expiresAtMs: 1_000,
    usesLeft: 1,
    createdAtMs: 0,
  };
  const base = applyAll([{ kind: "put_token", token }], clusterOf("n1"));
  const join = (name: string, overrides: { nowMs?: number; tokenId?: string } = {}): Command => ({
    kind: "admit_node",
    node: clusterNode(name),
    tokenId: "k1",
    nowMs: 500,
    ...overrides,
  });

  const refused: readonly { name: string; command: Command; code: string; message: RegExp }[] = [
    {
      name: "an unknown token",
      command: join("n2", { tokenId: "nope" }),
      code: "token_invalid",
      message: /is unknown/,
    },
    {
      name: "an expired token",
      command: join("n2", { nowMs: 1_000 }),
      code: "token_invalid",
      message: /expired/,
    },
    {
      name: "a name that another node has",
      command: { ...join("n1"), node: clusterNode("n1", { id: nodeId("other") }) } as Command,
      code: "name_taken",
      message: /--name/,
    },
    {
      name: "a non-member without a token",
      command: { kind: "admit_node", node: clusterNode("n2"), nowMs: 1 },
      code: "not_found",
      message: /join with a token/,
    },
  ];
  for (const { name, command, code, message } of refused) {
    t.test(`rejects ${name}`, async (t) => {
      t.match(outcome(base, command), { kind: "rejected", code, message });
    });
  }

  t.test("a token admits nodes up to its use limit, and a retried join uses none", async (t) => {
    const joined = applyAll([join("n2"), join("n2")], base);
    t.ok(joined.nodes.has(nodeId("n2")));
    t.match(outcome(base, join("n2")), { kind: "accepted" });
    t.match(outcome(joined, join("n2")), { kind: "accepted" }, "the first response was lost");
    t.match(outcome(joined, join("n3")), { code: "token_invalid", message: /no uses left/ });
  });

  t.test("a revoked token admits no more nodes, but existing members stay", async (t) => {
    const revoke: Command = { kind: "revoke_token", tokenId: "k1" };
    const revoked = applyAll([join("n2"), revoke], base);
    t.ok(revoked.nodes.has(nodeId("n2")));
    t.match(outcome(revoked, join("n3")), { code: "token_invalid", message: /revoked/ });
    t.match(outcome(revoked, revoke), { code: "not_found", message: /token ls/ });
  });

  t.test("removing a node deletes its tasks and records the removal", async (t) => {
    const used = applyAll(
      [put({}), updateTasks({ create: [task({ nodeId: nodeId("n2") })] })],
      clusterOf("n1", "n2"),
    );
    const remove: Command = { kind: "remove_node", nodeId: nodeId("n2") };
    t.match(outcome(used, { ...remove, onlyIfUnused: true }), {
      code: "conflict",
      message: /n2: it has been assigned tasks/,
    });
    const removed = applyAll([remove], used);
    t.notOk(removed.nodes.has(nodeId("n2")));
    t.equal(removed.tasks.size, 0);
    t.ok(removed.removedNodes.has(nodeId("n2")));
    const unused: Command = { ...remove, onlyIfUnused: true };
    t.match(outcome(clusterOf("n1", "n2"), unused), { kind: "accepted" });
    const again = { kind: "admit_node", node: clusterNode("n2"), nowMs: 5 } as const;
    t.match(outcome(removed, again), { code: "not_found" }, "cannot rejoin without a token");
    const token = { id: "k", role: "node", secretHash: "0".repeat(64), createdAtMs: 0 } as const;
    const back = applyAll(
      [
        { kind: "put_token", token: { ...token, expiresAtMs: 10 } },
        { ...again, tokenId: "k" },
      ],
      removed,
    );
    t.ok(back.nodes.has(nodeId("n2")));
    t.notOk(back.removedNodes.has(nodeId("n2")));
  });

  t.test("long-expired tokens are pruned, and the token count is limited", async (t) => {
    const at = (createdAtMs: number): Command => ({
      kind: "put_token",
      token: { ...token, id: "k2", createdAtMs, expiresAtMs: createdAtMs + 1 },
    });
    t.ok(applyAll([at(86_400_000)], base).tokens.has("k1"), "a recently expired token is kept");
    t.notOk(applyAll([at(30 * 86_400_000)], base).tokens.has("k1"));
    const full = applyAll(
      Array.from({ length: 1_000 }, (_, i) => ({
        kind: "put_token" as const,
        token: { ...token, id: `t${i}` },
      })),
      clusterOf("n1"),
    );
    t.match(outcome(full, at(1)), { code: "conflict", message: /1000 tokens/ });
    t.match(outcome(full, { kind: "put_token", token: { ...token, id: "t5" } }), {
      kind: "accepted",
    });
  });
});

t.test("onlyNew is rejected if a service exists", async (t) => {
  const before = applyAll([put({})], clusterOf("n1"));
  const again: Command = {
    kind: "put_services",
    specs: [serviceSpec({})],
    onlyNew: true,
    nowMs: 6,
  };
  t.match(outcome(before, again), {
    kind: "rejected",
    code: "conflict",
    message: /Service shop\/web already exists/,
  });
  const other = { ...again, specs: [serviceSpec({ name: "other" })] };
  t.match(outcome(before, other), { kind: "accepted" });
});

t.test("a plan removes a service with its tasks, and ignores a missing service", async (t) => {
  const before = applyAll([put({}), updateTasks({ create: [task()] })], clusterOf("n1"));
  const command = updateTasks({ remove: [web, serviceKey("shop", "gone")] });
  const { state, outcome: result } = apply(before, before.index + 1, command);
  t.match(result, { kind: "accepted" });
  t.equal(state.services.size, 0);
  matchWhole(t, [...state.tasks.values()], [{ desired: "stopped", stopReason: /removed/ }]);
});

t.test("a second bootstrap is rejected", async (t) => {
  t.strictSame(applyAll([bootstrap]), clusterOf("n1"));
  t.equal(
    describeOutcome(clusterOf("n1"), bootstrap),
    "conflict: Cluster c1 is already initialized.",
  );
});

t.test("a rejoining node gets its new address and stays drained", async (t) => {
  const { nodes } = stateAfter(
    { kind: "set_eligibility", nodeId: nodeId("n1"), eligibility: "drain" },
    {
      kind: "admit_node",
      node: clusterNode("n1", { address: "new:1", admittedAtMs: 9 }),
      nowMs: 9,
    },
  );
  t.strictSame(
    nodes.get(nodeId("n1")),
    clusterNode("n1", { address: "new:1", eligibility: "drain" }),
  );
});

t.test("commands on a missing node or service are rejected as not_found", async (t) => {
  const n9 = nodeId("n9");
  for (const [command, what] of [
    [
      { kind: "set_eligibility", nodeId: n9, eligibility: "drain" },
      "Node n9 not found. See: skein node ls",
    ],
    [{ kind: "remove_node", nodeId: n9 }, "Node n9 not found. See: skein node ls"],
    [
      { kind: "scale_service", service: web, replicas: 1, nowMs: 9 },
      "Service shop/web not found. See: skein ls",
    ],
    [{ kind: "remove_services", services: [web] }, "Service shop/web not found. See: skein ls"],
  ] as const) {
    t.equal(describeOutcome(stateAfter(), command), `not_found: ${what}`, command.kind);
  }
  t.equal(stateAfter({ kind: "recover", lost: [n9] }).removedNodes.size, 0);
});

t.test("scaling a job or global service is rejected with the reason", async (t) => {
  const scale: Command = { kind: "scale_service", service: web, replicas: 1, nowMs: 9 };
  const mode = { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 } as const;
  t.match(describeOutcome(stateAfter(put({ mode })), scale), /^invalid: shop\/web is a job/);
  t.match(
    describeOutcome(stateAfter(put({ mode: { kind: "global" } })), scale),
    /^invalid: shop\/web cannot be scaled: it runs one task on every node/,
  );
});

t.test("ports conflict by number and protocol; within one file the first name wins", async (t) => {
  const any = { target: 53, protocol: "tcp", mode: "ingress", appProtocol: "auto" } as const;
  const fixed = { ...any, published: 53 };
  const together = (first: PortSpec, second: PortSpec) =>
    describeOutcome(stateAfter(), put({ ports: [first] }, { name: "api", ports: [second] }));
  t.equal(together(any, any), "accepted");
  t.equal(together(fixed, { ...fixed, protocol: "udp" }), "accepted");
  t.match(together(fixed, fixed), /^port_taken: Service shop\/web .* shop\/api has it/);
});

t.test("services of one namespace share a route if each names a weight", async (t) => {
  const rule = { host: "a.example", path: "/", port: 80 };
  const ingress = [{ ...rule, options: { weight: 1 } }];
  const before = applyAll([put({ name: "old", ingress })], clusterOf("n1"));
  t.equal(applyAll([put({ name: "new", ingress })], before).services.size, 2);
  for (const spec of [{ ingress: [rule] }, { namespace: "blog", ingress }])
    t.match(outcome(before, put(spec)), { code: "port_taken" });
});
