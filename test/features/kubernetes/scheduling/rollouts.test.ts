import t from "tap";
import { serviceViews } from "../../../../src/api/views/service-views.ts";
import { nodeId } from "../../../../src/lib/index.ts";
import type { KubeHarness } from "../harness.ts";
import { reasons, taskIds } from "../workloads/manifests.ts";
import { images, pendingText, record, settle, startWith, stopPod, web, withImage } from "./pods.ts";

const deployment = (image: string, spec = {}) =>
  withImage("Deployment", image, { replicas: 2, ...spec });
const set = (image: string, spec = {}) => withImage("StatefulSet", image, { replicas: 3, ...spec });

function nativeProgress(api: KubeHarness) {
  const [view] = serviceViews({ ...api.deps.facts(), nowMs: api.cluster.now });
  return view?.conditions?.find(({ type }) => type === "Progressing")?.reason;
}

t.test("a rolling update uses its surge and unavailability, and no more", async (t) => {
  for (const [replicas, maxSurge, maxUnavailable, most, fewest] of [
    [10, "25%", "25%", 13, 8],
    [3, 1, 0, 4, 3],
    [3, 0, "10%", 3, 2],
  ] as const) {
    const spec = { replicas, strategy: { rollingUpdate: { maxSurge, maxUnavailable } } };
    await using api = await startWith(deployment("a", spec));
    await api.apply(deployment("b", spec));
    const counts = record(api, () => ({
      all: images(api).length,
      ready: api.cluster.serving(web).filter(({ desired }) => desired === "running").length,
    }));
    t.equal(Math.max(...counts.map(({ all }) => all)), most);
    t.equal(Math.min(...counts.map(({ ready }) => ready)), fewest);
    t.equal(images(api).join(""), "b".repeat(replicas));
  }
});

t.test("minReadySeconds delays every step", async (t) => {
  await using api = await startWith(deployment("a"));
  await settle(api, deployment("b", { minReadySeconds: 15 }));
  t.strictSame(images(api), ["b", "a", "b"]);
});

t.test("a failing rollout waits, restores disrupted pods, and yields to a fix", async (t) => {
  await using api = await startWith(deployment("a"));
  await settle(api, deployment("hangs", { progressDeadlineSeconds: 10 }));
  t.ok(reasons(await api.get("Deployment", "web")).includes("ProgressDeadlineExceeded"));
  for (const disrupt of [
    () => stopPod(api, 0),
    () => stopPod(api, 2),
    () => api.cluster.setMember(api.cluster.serving(web)[0]?.nodeId ?? "", "failed"),
  ]) {
    disrupt();
    api.run();
    t.strictSame(images(api).sort(), ["a", "a", "hangs"]);
    t.equal(api.cluster.serving(web).length, 2);
  }
  await settle(api, deployment("b"));
  t.strictSame(images(api), ["b", "b"]);
  t.equal(nativeProgress(api), "Complete");
});

t.test("a pod that crashes or cannot start stays where it is", async (t) => {
  await using api = await startWith(deployment("a"));
  const before = taskIds(api);
  for (const { id } of api.cluster.running(web).slice(1))
    api.cluster.setStatus(id, {
      phase: "starting",
      health: "unhealthy",
      restarts: 9,
      startFailures: 9,
    });
  api.run();
  t.strictSame(taskIds(api), before);
});

t.test("a paused Deployment scales with its old template", async (t) => {
  await using api = await startWith(deployment("a"));
  await settle(api, deployment("b", { paused: true, replicas: 3 }));
  t.strictSame(images(api), ["a", "a", "a"]);
  t.equal(nativeProgress(api), "Paused");
  await settle(api, deployment("b"));
  t.strictSame(images(api), ["b", "b"]);
});

t.test("Recreate starts no pod until all old ones have exited", async (t) => {
  const spec = { replicas: 4, strategy: { type: "Recreate" } };
  await using api = await startWith(deployment("a", spec));
  await api.apply(deployment("b", spec));
  const overlaps = () =>
    images(api).includes("b") && api.cluster.serving(web).some(({ revision }) => revision === 1);
  t.strictSame(record(api, overlaps), [false]);
  t.equal(images(api).join(""), "bbbb");
});

t.test("revisionHistoryLimit bounds the kept templates", async (t) => {
  await using api = await startWith();
  for (const image of "abcd") await settle(api, deployment(image, { revisionHistoryLimit: 1 }));
  t.strictSame([...(api.cluster.state.services.get(web)?.templates.keys() ?? [])], [3, 4]);
});

t.test("a DaemonSet updates node by node, past a failed node, or on deletion", async (t) => {
  await using api = await startWith(withImage("DaemonSet", "a"));
  await settle(api, withImage("DaemonSet", "b", { updateStrategy: { type: "OnDelete" } }));
  stopPod(api, 0);
  api.cluster.setMember("n2", "failed");
  api.run();
  t.strictSame(images(api), ["a", "a", "b"]);
  await api.apply(withImage("DaemonSet", "c"));
  t.equal(Math.min(...record(api, () => api.cluster.serving(web).length)), 1);
  t.strictSame(images(api), ["a", "c", "c"]);
});

t.test("ordinals start upwards, and are updated and removed downwards", async (t) => {
  await using api = await startWith();
  const steps = () => record(api, () => images(api).join(""));
  await api.apply(set("a"));
  t.strictSame(steps(), ["a", "aa", "aaa"]);
  await api.apply(set("b"));
  t.strictSame(steps(), ["aa", "aab", "ab", "abb", "bb", "bbb"]);
  await api.apply(set("b", { replicas: 1 }));
  t.strictSame(
    record(api, () =>
      api.cluster
        .serving(web)
        .map(({ slot }) => slot)
        .join(""),
    ),
    ["123", "12", "1"],
  );
});

t.test("an unready ordinal blocks only an ordered start, and not its own fix", async (t) => {
  for (const [podManagementPolicy, count] of [
    ["OrderedReady", 1],
    ["Parallel", 3],
  ] as const) {
    await using api = await startWith(set("hangs", { podManagementPolicy }));
    t.equal(images(api).length, count);
    await settle(api, set("a", { podManagementPolicy }));
    t.equal(images(api).join(""), "aaa");
  }
});

t.test(
  "a deleted ordinal keeps the old revision below the partition, but not with OnDelete",
  async (t) => {
    for (const [updateStrategy, expected] of [
      [{ rollingUpdate: { partition: 2 } }, "aab"],
      [{ type: "OnDelete" }, "baa"],
    ] as const) {
      await using api = await startWith(set("a", { updateStrategy }));
      await settle(api, set("b", { updateStrategy }));
      stopPod(api, 0);
      api.run();
      t.equal(images(api).join(""), expected);
      t.equal(nativeProgress(api), "Complete");
    }
  },
);

t.test(
  "an ordinal on a failed node is replaced only after a forced deletion or the node's removal",
  async (t) => {
    for (const isForced of [true, false]) {
      const single = set("a", { replicas: 1 });
      await using api = await startWith(single);
      api.cluster.setMember("n1", "failed");
      api.run();
      t.strictSame(api.cluster.perNode(web), { n1: 1 });
      t.match(pendingText(api), /n1 is down.*delete the pod by force/);
      await api.delete("StatefulSet", "web");
      await settle(api, single);
      t.strictSame(api.cluster.perNode(web), {}, "nor after the set is created again");
      if (isForced) stopPod(api, 0, true);
      else api.cluster.submit({ kind: "remove_node", nodeId: nodeId("n1") });
      api.run();
      t.strictSame(api.cluster.perNode(web), { n2: 1 });
    }
  },
);

t.test("a converged workload is not planned again", async (t) => {
  await using api = await startWith(deployment("a"), set("a"), withImage("DaemonSet", "a"));
  t.equal(taskIds(api).length, 8);
  t.strictSame(api.cluster.lastPlanned, []);
});

t.test("an ordered scale-down keeps an unready pod while a lower one is unready", async (t) => {
  await using api = await startWith(set("a"));
  for (const { id } of api.cluster.running(web).slice(1))
    api.cluster.setStatus(id, { health: "unhealthy" });
  await settle(api, set("a", { replicas: 1 }));
  t.equal(images(api).join(""), "aaa");
  await settle(api, set("b", { replicas: 1 }));
  t.equal(images(api).join(""), "b", "a new template ends the wait");
});

t.test("the Progressing condition says why an update is held", async (t) => {
  const spec = { strategy: { type: "Recreate" } };
  await using api = await startWith(deployment("a", spec));
  await settle(api, withImage("Deployment", "b", spec, { serviceAccountName: "absent" }));
  const { status } = await api.get("Deployment", "web");
  t.match(status.conditions.at(-1).message, /ServiceAccount is missing/);
});
