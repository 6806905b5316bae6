import t from "tap";
import type { ContainerRequest, ContainerRuntime } from "../../../src/agent/runtime/index.ts";
import { Cell, taskId } from "../../../src/lib/index.ts";
import { systemClock as clock } from "../../../src/lib/io/system.ts";
import { StartGate } from "../../../src/proxy/controller/start-gate.ts";
import type { NamesStatus } from "../../../src/proxy/discovery/index.ts";
import { template } from "../../builders.ts";
import { Town } from "../discovery/town.ts";

const request = { taskId: taskId("web1"), name: "web", template: template(), labels: {} };

function starting(status: NamesStatus) {
  const town = new Town().add("web");
  const observations = new Cell(town.observations);
  const ending = new AbortController();
  const { signal } = ending;
  const gate = new StartGate({
    state: new Cell(town.state),
    observations,
    status: new Cell(status),
    clock,
    signal,
  });
  const asked: ContainerRequest[] = [];
  const created: ContainerRequest[] = [];
  const run: ContainerRuntime["run"] = async (each, { mayStart }) => {
    created.push(each);
    await mayStart?.();
    return `c${asked.push(each)}`;
  };
  const started = gate.run({ run }, request, { signal });
  return {
    town,
    observations,
    ending,
    gate,
    created,
    asked,
    started,
    confirm: () => gate.confirmed.set(gate.starting.get()),
  };
}

const working = { way: "nftables", resolver: "198.18.0.1", problems: [] } as const;

t.test(
  "a container starts once the proxy expects it, and is expected until it is reported",
  async (t) => {
    const { town, observations, gate, asked, started, confirm } = starting(working);
    await new Promise(setImmediate);
    t.strictSame(asked, []);
    confirm();
    t.equal(await started, "c1");
    t.strictSame(asked[0]?.names, {
      resolver: "198.18.0.1",
      askerDomain: "web1.task.cluster.local",
      address: "198.18.1.1",
    });
    await new Promise(setImmediate);
    t.equal(gate.starting.get().size, 1, "what is reported is still the container before");
    observations.set(town.listen("web1", { pid: 9 }).observations);
    t.equal(gate.starting.get().size, 0, "before routes are planned for that report");
  },
);

t.test("it is created meanwhile, unless its resolver is still to be heard of", async (t) => {
  const both = [starting(working), starting({ way: "off", problems: [] })];
  await new Promise(setImmediate);
  t.strictSame(
    both.map(({ created }) => created.length),
    [1, 0],
  );
  for (const { ending, started } of both) {
    ending.abort();
    await t.rejects(started);
  }
});

t.test("where names are off it keeps the resolvers of its engine", async (t) => {
  const { gate, asked, started, confirm } = starting({ way: "off", problems: [] });
  confirm();
  await started;
  t.strictSame([asked, gate.starting.get().size], [[request], 0]);
});

t.test("a start that is given up is expected no more", async (t) => {
  const { gate, asked, started, ending } = starting(working);
  ending.abort();
  await t.rejects(started);
  t.strictSame([asked, gate.starting.get().size], [[], 0]);
});
