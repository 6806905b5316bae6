import t from "tap";
import { KubeHarness } from "../harness.ts";
import { patch, pod, rows, template, workload } from "../workloads/manifests.ts";
import { account, accounts } from "./watch-client.ts";

for (const source of [pod(), workload("Deployment")])
  for (const verb of ["deletion", "eviction"])
    t.test(
      `the ${verb} of a ${source.kind}'s pod passes its grace period to the task`,
      async (t) => {
        await using api = await KubeHarness.start();
        await api.apply(source);
        api.run();
        const path = api.pathOf((await api.list("Pod"))[0]);
        const deleteOptions = { gracePeriodSeconds: 3 };
        if (verb === "deletion") await api.request("DELETE", path, { body: deleteOptions });
        else await api.request("POST", `${path}/eviction`, { body: { deleteOptions } });
        const again = await api.request("DELETE", `${path}?gracePeriodSeconds=9`);
        t.match(again.warnings, /already terminating/);
        t.equal(again.body.metadata.deletionGracePeriodSeconds, 3);
        t.strictSame(
          [...api.cluster.state.tasks.values()].map((each) => each.stopGraceMs),
          [3_000],
        );
      },
    );

t.test(
  "deleting an object that is recreated at once gives kubectl no uid to wait for",
  async (t) => {
    await using api = await KubeHarness.start();
    await api.apply(
      workload("Deployment", { template: template({}, { nodeSelector: { a: "b" } }) }),
    );
    api.run();
    for (const kind of ["Pod", "ServiceAccount", "ConfigMap", "Service"]) {
      const [object] = await api.list(kind);
      const { status, body, warnings } = await api.request("DELETE", api.pathOf(object));
      t.match({ status, warnings }, { status: 200, warnings: /recreated/ }, kind);
      t.not((body.details ?? body.metadata).uid, object.metadata.uid);
    }
  },
);

for (const end of ["its pods have exited", "it is deleted again"])
  t.test(`a workload that is deleted in the foreground stays until ${end}`, async (t) => {
    await using api = await KubeHarness.start();
    const object = await api.apply(workload("Deployment"));
    api.run();
    await api.request("DELETE", `${api.pathOf(object)}?propagationPolicy=Foreground`);
    const { spec, metadata } = await api.get("Deployment", "web");
    t.strictSame(spec, object.spec);
    t.ok(metadata.deletionTimestamp);
    t.strictSame(await rows(api, "Pod", 2, 2), ["Terminating"]);
    t.equal((await patch(api, object, { spec: { replicas: 2 } })).status, 409);
    if (end === "its pods have exited") api.run();
    else await api.delete("Deployment", "web");
    t.strictSame(await api.list("Deployment"), []);
  });

t.test("deleting a collection spares an object that has since taken over a name", async (t) => {
  await using api = await KubeHarness.start();
  const labels = { old: "yes" };
  await api.apply(account("a", { labels }), account("b", { labels }));
  const other = await api.startOtherNode({
    submit: async (command, options) => {
      if (command.kind === "delete_object" && command.object.name === "a") {
        await api.delete("ServiceAccount", "b");
        await api.apply(account("b"));
      }
      return await api.deps.submit(command, options);
    },
  });
  await api.request("DELETE", `${other}${accounts}?labelSelector=old`);
  t.strictSame(await rows(api, "ServiceAccount", 0, 0), ["b", "default"]);
});
