import t from "tap";
import { nodeId } from "../../../src/lib/index.ts";
import {
  type Command,
  imagesToPrefetch,
  imagesToPrefetchOnNode,
} from "../../../src/model/state/index.ts";
import { serviceSpec, task, template, updateTasks } from "../../builders.ts";
import { taskStatus } from "./reports.ts";
import { put, stateAfter, web } from "./states.ts";

const update = { ...serviceSpec().update, order: "stop-first" } as const;
const next = template({ image: "web:2" });
const stopsFirst = put({ update, template: next });

function prefetchedAfter(...commands: readonly Command[]): readonly string[] {
  return imagesToPrefetch(stateAfter(put(), ...commands), task(), undefined);
}

t.test("an image is prefetched if the old task must stop first", async (t) => {
  const port = { target: 80, protocol: "tcp", mode: "host", appProtocol: "auto" } as const;
  t.strictSame(prefetchedAfter(stopsFirst), ["web:2"]);
  t.strictSame(
    prefetchedAfter(put({ template: { ...next, hostPorts: [{ ...port, published: 80 }] } })),
    ["web:2"],
  );
  t.strictSame(
    prefetchedAfter(put({ template: { ...next, hostPorts: [port] } })),
    [],
    "a dynamic port allows start-first",
  );
});

t.test("a pod prefetches only the images that it does not run yet", async (t) => {
  const others = [{ ...template({ image: "log:1" }), name: "log", role: "companion" as const }];
  t.strictSame(
    prefetchedAfter(put({ update, template: template({ pod: { main: "web", others } }) })),
    ["log:1"],
  );
});

t.test("nothing is prefetched for a task that is not about to be replaced", async (t) => {
  const mode = { kind: "global-job", retries: 0 } as const;
  t.strictSame(prefetchedAfter(put({ update, template: next, mode })), [], "a job");
  t.strictSame(
    prefetchedAfter(stopsFirst, updateTasks({ rollouts: [{ service: web, state: "paused" }] })),
    [],
    "paused",
  );
  t.strictSame(prefetchedAfter({ kind: "remove_services", services: [web] }), [], "removed");
  for (const other of [{ desired: "stopped" }, { revision: 2 }, { revision: 9 }] as const) {
    t.strictSame(
      imagesToPrefetch(stateAfter(put(), stopsFirst), task(other), undefined),
      [],
      JSON.stringify(other),
    );
  }
});

t.test("a node prefetches for its own tasks, including those with anonymous volumes", async (t) => {
  const state = stateAfter(put(), updateTasks({ create: [task()] }), put({ template: next }));
  const holding = [taskStatus({ holdsVolumes: true })];
  t.strictSame([...imagesToPrefetchOnNode(state, nodeId("n1"), holding)], ["web:2"]);
  t.strictSame([...imagesToPrefetchOnNode(state, nodeId("n1"), [taskStatus()])], []);
  t.strictSame([...imagesToPrefetchOnNode(state, nodeId("n2"), holding)], []);
});
