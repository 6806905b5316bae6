import { once } from "node:events";
import t from "tap";
import type { EventView } from "../../../src/api/contract/index.ts";
import { type Document, KubeHarness } from "./harness.ts";
import { taskIds, template, workload } from "./workloads/manifests.ts";

t.test("events are attached to Pods and workloads, and redacted for viewers", async (t) => {
  const events: EventView[] = [];
  await using kube = await KubeHarness.start({
    deps: {
      followEvents: async function* (_, { signal }) {
        yield { events, unreachable: [], isCut: false };
        await once(signal, "abort");
      },
    },
  });
  const stuck = workload(
    "StatefulSet",
    { template: template({}, { nodeSelector: { a: "b" } }) },
    { name: "db" },
  );
  await kube.apply(workload("Deployment"), stuck);
  kube.run();
  const common = {
    time: new Date(kube.cluster.now).toISOString(),
    type: "Warning",
    namespace: "default",
    service: "web",
    node: null,
    revision: 1,
    index: 1,
    isAgreed: false,
  } as const;
  const task = { ...common, object: "task/default/web.1", reason: "Restarted", message: "hunter2" };
  events.push(
    { ...task, id: "1", objectId: taskIds(kube)[0] ?? "" },
    { ...task, id: "2", objectId: "gone" },
    {
      ...common,
      id: "3",
      object: "service/default/web",
      objectId: null,
      reason: "RolledOut",
      message: "done",
    },
  );
  const list = async (token?: string): Promise<Document[]> =>
    (await kube.request("GET", "/api/v1/events", { token })).body.items;
  const [db, web] = await kube.list("Pod");
  const deployment = await kube.get("Deployment", "web");
  t.strictSame(
    (await list()).map(({ reason, involvedObject }) => [reason, involvedObject.uid]),
    [
      ["FailedScheduling", db.metadata.uid],
      ["BackOff", web.metadata.uid],
      ["RolledOut", deployment.metadata.uid],
    ],
  );
  for (const [source, reason] of [
    ["default-scheduler", "FailedScheduling"],
    ["kubelet", "BackOff"],
  ]) {
    const { body } = await kube.request("GET", `/api/v1/events?fieldSelector=source=${source}`);
    t.strictSame(
      body.items.map((event: Document) => event.reason),
      [reason],
    );
  }
  t.match(JSON.stringify(await list(kube.createToken({ role: "deploy" }))), "hunter2");
  t.notMatch(JSON.stringify(await list(kube.createToken({ role: "viewer" }))), "hunter2");
});
