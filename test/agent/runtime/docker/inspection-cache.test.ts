import type { ContainerInfo } from "dockerode";
import t from "tap";
import { type Container, containerLabels } from "../../../../src/agent/runtime/index.ts";
import { parseCreatedContainer } from "../../../../src/agent/runtime/io/docker/containers/docker-container.ts";
import { InspectionCache } from "../../../../src/agent/runtime/io/docker/containers/inspection-cache.ts";
import { taskId } from "../../../../src/lib/index.ts";

const summaryOf = (id: string, state = "running"): ContainerInfo =>
  ({ Id: id, State: state, Ports: [], NetworkSettings: { Networks: {} } }) as never;

const containerOf = (id: string): Container => ({
  id,
  taskId: taskId("task"),
  state: { kind: "running", startedAtMs: 1 },
  labels: {},
  endpoints: [],
  hostPorts: [],
});

function createConnectedCache(): InspectionCache {
  const cache = new InspectionCache();
  cache.setConnected(true);
  return cache;
}

/** Simulates an inspection during which `meanwhile` runs. */
function inspect(cache: InspectionCache, id: string, meanwhile: () => void = () => undefined) {
  const sinceSequence = cache.sequence;
  meanwhile();
  cache.store(summaryOf(id), containerOf(id), { sinceSequence });
}

t.test("an inspection is cached until its container has an event", async (t) => {
  const cache = createConnectedCache();
  inspect(cache, "a");
  inspect(cache, "b");
  t.match(cache.find(summaryOf("a")), { id: "a" });
  cache.invalidate("a");
  t.equal(cache.find(summaryOf("a")), undefined);
  t.match(cache.find(summaryOf("b")), { id: "b" });
});

t.test("another container's event during an inspection does not invalidate it", async (t) => {
  const cache = createConnectedCache();
  cache.invalidate("a");
  inspect(cache, "a", () => cache.invalidate("b"));
  t.match(cache.find(summaryOf("a")), { id: "a" });
});

t.test("a listing is current if each container was inspected after its last event", async (t) => {
  const isCurrentAfter = (later: (cache: InspectionCache) => void) => {
    const cache = createConnectedCache();
    cache.invalidate("long gone");
    const sinceSequence = cache.sequence;
    cache.invalidate("a");
    inspect(cache, "a");
    const listed = [cache.find(summaryOf("a")) ?? []].flat();
    later(cache);
    return cache.areUpToDate(listed, { sinceSequence });
  };
  t.ok(isCurrentAfter(() => undefined));
  const invalidations: Readonly<Record<string, (cache: InspectionCache) => void>> = {
    "it has another event": (cache) => cache.invalidate("a"),
    "an unlisted container has an event": (cache) => cache.invalidate("b"),
    "the event stream reconnected": (cache) => cache.setConnected(true),
    "only a later listing inspected it again": (cache) => {
      cache.invalidate("a");
      inspect(cache, "a");
    },
  };
  for (const [name, later] of Object.entries(invalidations)) t.notOk(isCurrentAfter(later), name);
});

t.test("an inspection is not cached if it overlaps an invalidation", async (t) => {
  const cases: Readonly<Record<string, (cache: InspectionCache) => void>> = {
    "the container had an event": (cache) => cache.invalidate("a"),
    "the event stream disconnected": (cache) => cache.setConnected(false),
    "the event stream disconnected and reconnected": (cache) => {
      cache.setConnected(false);
      cache.setConnected(true);
    },
    "the tracking limit was exceeded": (cache) => {
      cache.invalidate("a");
      for (let i = 0; i < 10_000; i += 1) cache.invalidate(`other-${i}`);
    },
  };
  for (const [name, meanwhile] of Object.entries(cases)) {
    const cache = createConnectedCache();
    inspect(cache, "a", () => meanwhile(cache));
    t.equal(cache.find(summaryOf("a")), undefined, name);
  }
});

t.test("a container whose list entry has changed is inspected again", async (t) => {
  const cache = createConnectedCache();
  inspect(cache, "a");
  t.equal(cache.find(summaryOf("a", "exited")), undefined);
  t.equal(cache.find({ ...summaryOf("a"), Names: ["/renamed"] }), undefined);
});

t.test("a created container is built from its list entry alone", async (t) => {
  const labels = { [containerLabels.taskId]: "task", "other.label": "kept" };
  const listed = (state: string, known: object = labels): ContainerInfo =>
    ({ ...summaryOf("a", state), Labels: known }) as never;
  t.strictSame(parseCreatedContainer(listed("created")), {
    id: "a",
    taskId: "task",
    labels,
    state: { kind: "created" },
    endpoints: [],
    hostPorts: [],
  });
  t.equal(parseCreatedContainer(listed("running")), undefined);
  t.equal(parseCreatedContainer(listed("exited")), undefined);
  t.equal(parseCreatedContainer(listed("created", {})), undefined, "not Skein's");
});
