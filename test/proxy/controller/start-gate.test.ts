import t from "tap";
import type { ContainerRequest, ContainerRuntime } from "../../../src/agent/runtime/index.ts";
import { Cell, taskId } from "../../../src/lib/index.ts";
import { systemClock as clock } from "../../../src/lib/io/system.ts";
import { StartGate } from "../../../src/proxy/controller/start-gate.ts";
import type { DiscoveryStatus } from "../../../src/proxy/discovery/index.ts";
import { template } from "../../builders.ts";
import { objectFields } from "../../model/state/objects/builders.ts";
import { podsOf } from "../../model/state/objects/frontend-builders.ts";
import { DiscoveryFixture } from "../discovery/discovery-fixture.ts";
import { PodFixture } from "../discovery/pod-fixture.ts";

const request = { taskId: taskId("web1"), name: "web", template: template(), labels: {} };

function startContainer(
  status: DiscoveryStatus,
  cluster = new DiscoveryFixture().add("web"),
  planned: ContainerRequest = request,
) {
  const observations = new Cell(cluster.observations);
  const controller = new AbortController();
  const { signal } = controller;
  const gate = new StartGate({
    state: new Cell(cluster.state),
    observations,
    status: new Cell(status),
    clock,
    signal,
  });
  const launched: ContainerRequest[] = [];
  const created: ContainerRequest[] = [];
  const run: ContainerRuntime["run"] = async (each, { mayStart }) => {
    created.push(each);
    await mayStart?.();
    return `c${launched.push(each)}`;
  };
  const started = gate.run({ run }, planned, { signal });
  return {
    cluster,
    observations,
    controller,
    gate,
    created,
    launched,
    started,
    confirm: () => gate.confirmed.set(gate.starting.get()),
  };
}

const working = { way: "nftables", resolver: "198.18.0.1", problems: [] } as const;

t.test(
  "a container starts once the proxy confirms, and counts as starting until it is reported",
  async (t) => {
    const { cluster, observations, gate, launched, started, confirm } = startContainer(working);
    await new Promise(setImmediate);
    t.strictSame(launched, []);
    confirm();
    t.equal(await started, "c1");
    t.strictSame(launched[0]?.discovery, {
      resolver: "198.18.0.1",
      clientDomain: "web1.task.cluster.local",
      address: "198.18.1.1",
    });
    await new Promise(setImmediate);
    t.equal(gate.starting.get().size, 1, "the previous container's report does not count");
    observations.set(cluster.setNetwork("web1", { pid: 9 }).observations);
    t.equal(gate.starting.get().size, 0, "the gate releases synchronously with the report");
  },
);

t.test("a container is created before confirmation only if the resolver is known", async (t) => {
  const both = [startContainer(working), startContainer({ way: "off", problems: [] })];
  await new Promise(setImmediate);
  t.strictSame(
    both.map(({ created }) => created.length),
    [1, 0],
  );
  for (const { controller, started } of both) {
    controller.abort();
    await t.rejects(started);
  }
});

t.test("with discovery off, a container keeps the engine's resolvers", async (t) => {
  const { gate, launched, started, confirm } = startContainer({ way: "off", problems: [] });
  confirm();
  await started;
  t.strictSame([launched, gate.starting.get().size], [[request], 0]);
});

t.test("an aborted start no longer counts as starting", async (t) => {
  const { gate, launched, started, controller } = startContainer(working);
  controller.abort();
  await t.rejects(started);
  t.strictSame([launched, gate.starting.get().size], [[], 0]);
});

t.test("a container under a network policy waits for the rules of its own sandbox", async (t) => {
  const cluster = new PodFixture().add("web", ["n1"], podsOf("web")).apply({
    kind: "put_object",
    object: objectFields({ kind: "NetworkPolicy", namespace: "shop", name: "deny" }),
    record: { type: "policy", selector: [], egress: [] },
    basedOn: 0,
    nowMs: 0,
  });
  const pod = { namespace: "shop", hostname: "web", bridgeAddress: "172.17.0.9" };
  const { observations, gate, launched, started, confirm } = startContainer(working, cluster, {
    ...request,
    pod,
    networkOf: "sandbox",
  });
  gate.confirmed.set(new Set([request.taskId]));
  const report = () =>
    observations.set(cluster.setNetwork("web1", { address: pod.bridgeAddress }).observations);
  for (const step of [report, confirm, confirm]) {
    await new Promise(setImmediate);
    t.equal(launched.length, 0);
    step();
  }
  t.equal(await started, "c1");
});
