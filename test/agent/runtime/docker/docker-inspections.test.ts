import type { ContainerInfo } from "dockerode";
import t from "tap";
import { type Container, containerLabels } from "../../../../src/agent/runtime/index.ts";
import { createdContainerOf } from "../../../../src/agent/runtime/io/docker/containers/docker-container.ts";
import { InspectionCache } from "../../../../src/agent/runtime/io/docker/containers/docker-inspections.ts";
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

function hearing(): InspectionCache {
  const cache = new InspectionCache();
  cache.setHearing(true);
  return cache;
}

/** Simulates an inspection during which `meanwhile` runs. */
function inspect(cache: InspectionCache, id: string, meanwhile: () => void = () => undefined) {
  const heardBefore = cache.heard;
  meanwhile();
  cache.remember(summaryOf(id), containerOf(id), { heardBefore });
}

t.test("an inspection is cached until its container has an event", async (t) => {
  const cache = hearing();
  inspect(cache, "a");
  inspect(cache, "b");
  t.match(cache.find(summaryOf("a")), { id: "a" });
  cache.hear("a");
  t.equal(cache.find(summaryOf("a")), undefined);
  t.match(cache.find(summaryOf("b")), { id: "b" });
});

t.test("another container's event during an inspection does not invalidate it", async (t) => {
  const cache = hearing();
  cache.hear("a");
  inspect(cache, "a", () => cache.hear("b"));
  t.match(cache.find(summaryOf("a")), { id: "a" });
});

t.test("a listing is current if each container was inspected after its last event", async (t) => {
  const holdsAfter = (later: (cache: InspectionCache) => void) => {
    const cache = hearing();
    cache.hear("long gone");
    const heardBefore = cache.heard;
    cache.hear("a");
    inspect(cache, "a");
    const listed = [cache.find(summaryOf("a")) ?? []].flat();
    later(cache);
    return cache.areUpToDate(listed, { heardBefore });
  };
  t.ok(holdsAfter(() => undefined));
  const spoilers: Readonly<Record<string, (cache: InspectionCache) => void>> = {
    "it has another event": (cache) => cache.hear("a"),
    "an unlisted container has an event": (cache) => cache.hear("b"),
    "the event stream reconnected": (cache) => cache.setHearing(true),
    "only a later listing inspected it again": (cache) => {
      cache.hear("a");
      inspect(cache, "a");
    },
  };
  for (const [name, later] of Object.entries(spoilers)) t.notOk(holdsAfter(later), name);
});

t.test("an inspection is not cached if it overlaps an invalidation", async (t) => {
  const cases: Readonly<Record<string, (cache: InspectionCache) => void>> = {
    "the container had an event": (cache) => cache.hear("a"),
    "the event stream disconnected": (cache) => cache.setHearing(false),
    "the event stream disconnected and reconnected": (cache) => {
      cache.setHearing(false);
      cache.setHearing(true);
    },
    "the tracking limit was exceeded": (cache) => {
      cache.hear("a");
      for (let i = 0; i < 10_000; i += 1) cache.hear(`other-${i}`);
    },
  };
  for (const [name, meanwhile] of Object.entries(cases)) {
    const cache = hearing();
    inspect(cache, "a", () => meanwhile(cache));
    t.equal(cache.find(summaryOf("a")), undefined, name);
  }
});

t.test("a container whose list entry has changed is inspected again", async (t) => {
  const cache = hearing();
  inspect(cache, "a");
  t.equal(cache.find(summaryOf("a", "exited")), undefined);
  t.equal(cache.find({ ...summaryOf("a"), Names: ["/renamed"] }), undefined);
});

t.test("a created container is built from its list entry alone", async (t) => {
  const labels = { [containerLabels.taskId]: "task", "other.label": "kept" };
  const listed = (state: string, known: object = labels): ContainerInfo =>
    ({ ...summaryOf("a", state), Labels: known }) as never;
  t.strictSame(createdContainerOf(listed("created")), {
    id: "a",
    taskId: "task",
    labels,
    state: { kind: "created" },
    endpoints: [],
    hostPorts: [],
  });
  t.equal(createdContainerOf(listed("running")), undefined);
  t.equal(createdContainerOf(listed("exited")), undefined);
  t.equal(createdContainerOf(listed("created", {})), undefined, "not Skein's");
});
