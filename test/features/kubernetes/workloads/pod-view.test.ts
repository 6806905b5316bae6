import t from "tap";
import { type Document, KubeHarness } from "../harness.ts";
import { patch, pod, taskIds, template, workload } from "./manifests.ts";

const tokenVolume = "kube-api-access-skein";
const namesOf = (list: Document[] = []) => list.map(({ name }) => name);

t.test("a Pod with init containers is initializing before its node's first report", async (t) => {
  await using api = await KubeHarness.start();
  const initContainers = ["a", "b"].map((name) => ({ name, image: "web:1" }));
  await api.apply(pod({}, { initContainers }));
  while (taskIds(api).length === 0) api.run(1);
  const { status } = await api.get("Pod", "web");
  for (const { state } of [...status.initContainerStatuses, ...status.containerStatuses])
    t.strictSame(state, { waiting: { reason: "PodInitializing" } });
  t.has(
    status.conditions.find(({ type }: Document) => type === "Initialized"),
    {
      reason: "ContainersNotInitialized",
      message: "containers with incomplete status: [a b]",
    },
  );
});

const grace = { terminationGracePeriodSeconds: 7 };
for (const source of [pod({}, grace), workload("Deployment", { template: template({}, grace) })])
  t.test(`the Pod of a deleted ${source.kind} keeps its spec while it terminates`, async (t) => {
    await using api = await KubeHarness.start();
    await api.apply(source);
    api.run();
    await api.delete(source.kind, "web");
    const [{ metadata, spec }] = await api.list("Pod");
    t.equal(metadata.deletionGracePeriodSeconds, 7);
    t.has(spec, grace);
    t.equal(spec.containers[0].image, "web:1");
  });

t.test("a Pod shows its token volume, and no write with or without it replaces it", async (t) => {
  await using api = await KubeHarness.start();
  const source = pod(
    { volumeMounts: [{ name: "a", mountPath: "/a" }] },
    { volumes: [{ name: "a" }] },
  );
  await api.apply(source);
  api.run();
  const tasks = taskIds(api);
  const { spec } = await api.get("Pod", "web");
  t.strictSame(namesOf(spec.volumes), ["a", tokenVolume]);
  t.strictSame(namesOf(spec.containers[0].volumeMounts), ["a", tokenVolume]);

  t.equal((await patch(api, source, { metadata: { labels: { a: "b" } } })).status, 200);
  t.equal((await api.request("PUT", api.pathOf(source), { body: source })).status, 200);
  await api.apply({ ...source, spec }, source);
  api.run();
  t.strictSame(taskIds(api), tasks);
  t.equal((await api.get("Pod", "web")).metadata.generation, 1);

  await api.apply({ ...source, metadata: { name: "copy" }, spec });
  api.run();
  t.strictSame((await api.get("Pod", "copy")).spec, spec);
});

t.test("a Pod that gets no token shows no volume for it", async (t) => {
  await using api = await KubeHarness.start();
  const noToken = { automountServiceAccountToken: false };
  await api.apply(
    { apiVersion: "v1", kind: "ServiceAccount", metadata: { name: "app" }, ...noToken },
    workload("Deployment", { template: template({}, { serviceAccountName: "app" }) }),
    pod({}, noToken),
  );
  api.run();
  t.strictSame(
    (await api.list("Pod")).map(({ spec }) => namesOf(spec.volumes)),
    [[], []],
  );
});
