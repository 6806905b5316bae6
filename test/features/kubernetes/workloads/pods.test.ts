import t from "tap";
import { taskViews } from "../../../../src/api/views/service-views.ts";
import { serviceKey, taskId } from "../../../../src/lib/index.ts";
import type { ContainerLifecycle } from "../../../../src/model/state/task.ts";
import { hasWhole } from "../../../match-whole.ts";
import { KubeHarness } from "../harness.ts";
import { behaviourOf, patch, pod, rows, taskIds, template, workload } from "./manifests.ts";

t.test("a container's command, ports and resources compile to the task template", async (t) => {
  await using api = await KubeHarness.start();
  const resources = {
    limits: { cpu: "1.1", memory: "64Mi", "nvidia.com/gpu": 1 },
    requests: { memory: "1Mi" },
  };
  const { warnings } = await api.tryApply(
    pod({
      command: ["sh"],
      args: ["-x"],
      ports: [{ containerPort: 80, hostPort: 8080 }],
      resources,
    }),
  );
  t.match(warnings, "GPUs are not reserved");
  hasWhole(t, api.cluster.state.services.get(serviceKey("default", "web"))?.spec.template, {
    entrypoint: ["sh"],
    command: ["-x"],
    hostPorts: [{ target: 80, published: 8080 }],
    reservations: { cpuMillis: 1_100, memoryBytes: 6 * 2 ** 20 },
    deviceRequests: [{ driver: "nvidia", count: 1 }],
  });
});

for (const [image, phase] of [
  ["completes:1", "Succeeded"],
  ["fails:1", "Failed"],
])
  t.test(`a Pod that is never restarted runs once, and ends as ${phase}`, async (t) => {
    await using api = await KubeHarness.start({ behaviourOf });
    const object = await api.apply(pod({ image }, { restartPolicy: "Never" }));
    t.equal(object.status.phase, "Pending");
    api.run();
    t.equal(
      (await patch(api, object, { metadata: { labels: { a: "b" } } })).body.status.phase,
      phase,
    );
    api.run();
    t.same(taskIds(api), ["t0001"]);
  });

t.test(
  "a deleted Pod is terminating and keeps its logs and name until it has exited",
  async (t) => {
    await using api = await KubeHarness.start();
    await api.apply(pod());
    api.run();
    await api.delete("Pod", "web");
    t.same(await rows(api, "Pod", 2, 2), ["Terminating"]);
    t.match((await api.request("GET", `${api.pathOf(pod())}/log`)).body, "output of t0001");
    t.equal((await api.request("POST", api.pathOf({ kind: "Pod" }), { body: pod() })).status, 409);
    api.run();
    t.same(await api.list("Pod"), []);
  },
);

for (const source of [pod(), workload("Deployment"), workload("StatefulSet")])
  t.test(
    `the exported Pod of a ${source.kind} applies while it runs, and after it is gone`,
    async (t) => {
      await using api = await KubeHarness.start();
      await api.apply(source);
      api.run();
      const [name = ""] = await rows(api, "Pod", 0, 0);
      const body = await api.get("Pod", name);
      t.equal((await api.request("PUT", api.pathOf(body), { body })).status, 200);
      await api.delete(source.kind, "web");
      api.run();
      delete body.metadata.resourceVersion;
      await api.request("POST", api.pathOf({ kind: "Pod" }), { body });
      api.run();
      t.same(await rows(api, "Pod", 0, 2), [`${name} 1/1 Running`]);
    },
  );

t.test("each slot that fits on no node is a pending Pod with the scheduler's reason", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(
    workload("Deployment", {
      replicas: 5,
      template: template({ resources: { limits: { cpu: 999 } } }),
    }),
  );
  api.run();
  t.same(await rows(api, "Pod", 1, 2), Array(5).fill("0/1 Pending"));
  t.match((await api.list("Pod"))[0].status.conditions[0], {
    reason: "Unschedulable",
    message: /CPU/,
  });
});

t.test("a limited token does not learn which other namespace holds a host port", async (t) => {
  await using api = await KubeHarness.start({ nodes: ["n1"] });
  const own = pod({ ports: [{ containerPort: 80, hostPort: 8080 }] });
  await api.apply(
    { apiVersion: "v1", kind: "Namespace", metadata: { name: "rival" } },
    { ...own, metadata: { name: "web", namespace: "rival" } },
  );
  api.run();
  await api.apply(own);
  api.run();
  const read = async (token?: string) =>
    (await api.request("GET", api.pathOf(own), { token })).body.status.conditions[0].message;
  t.match(await read(), "rival");
  t.notMatch(await read(api.createToken({ role: "deploy", namespaces: ["default"] })), "rival");
});

t.test(
  "a StatefulSet's Pod on a lost node is replaced only when it is deleted by force",
  async (t) => {
    await using api = await KubeHarness.start();
    await api.apply(workload("StatefulSet"));
    api.run();
    const lost = await api.get("Pod", "web-0");
    api.cluster.setMember(lost.spec.nodeName, "failed");
    t.same(await rows(api, "Pod", 0, 2), ["web-0 0/1 NodeLost"]);
    await api.delete("Pod", "web-0");
    api.run(60_000);
    t.same(await rows(api, "Pod", 0, 2), ["web-0 0/1 Terminating"]);
    await api.request("DELETE", `${api.pathOf(lost)}?gracePeriodSeconds=0`);
    api.run();
    t.same(await rows(api, "Pod", 0, 2), ["web-0 1/1 Running"]);
  },
);

t.test("the phase and columns of a Pod follow its containers", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(pod({}, { initContainers: [{ name: "init", image: "web:1" }] }));
  api.run();
  const exit = {
    containerId: "c",
    exitCode: 0,
    reason: "exited",
    startedAtMs: 0,
    finishedAtMs: api.cluster.now,
  } as const;
  const crashing = {
    waitReason: "backing_off",
    restarts: 2,
    lastExit: { ...exit, exitCode: 1 },
  } as const;
  const failure = { reason: "image_unavailable", message: "no image", details: {} } as const;
  const cases: readonly [Partial<ContainerLifecycle>, Partial<ContainerLifecycle>, string][] = [
    [{ startedAtMs: 0 }, { waitReason: "initializing" }, "Pending 0/1 Init:0/1 0"],
    [crashing, { waitReason: "initializing" }, "Pending 0/1 Init:CrashLoopBackOff 2 (0s ago)"],
    [{ exit }, { waitReason: "start_failed", failure }, "Pending 0/1 ErrImagePull 0"],
    [{ exit, isReady: true, restarts: 1 }, { startedAtMs: 0 }, "Running 0/1 Running 0"],
    [{ exit }, crashing, "Running 0/1 CrashLoopBackOff 2 (0s ago)"],
    [
      { exit },
      { exit: { ...exit, exitCode: 137, reason: "oom_killed" } },
      "Running 0/1 OOMKilled 0",
    ],
  ];
  for (const [init, app, expected] of cases) {
    const containers = Object.entries({ init, app }).map(
      ([name, own]) =>
        ({
          name,
          role: "main",
          state: "waiting",
          health: "none",
          lifecycle: { restarts: 0, isStarted: false, isReady: false, ...own },
        }) as const,
    );
    api.cluster.setStatus(taskId("t0001"), { phase: "starting", containers });
    t.equal(
      `${(await api.get("Pod", "web")).status.phase} ${await rows(api, "Pod", 1, 3)}`,
      expected,
    );
    t.equal(taskViews(api.deps.facts(), {})[0]?.phase, expected.split(" ")[0], "the task agrees");
  }
});

t.test("deleting a bare Pod by force frees its name at once", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(pod());
  api.run();
  await api.request("DELETE", `${api.pathOf(pod())}?gracePeriodSeconds=0`);
  t.equal((await api.apply(pod())).status.phase, "Pending");
});
