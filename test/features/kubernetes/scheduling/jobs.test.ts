import t from "tap";
import type { KubeHarness } from "../harness.ts";
import { cronJob, job, pod, reasons, taskIds, template } from "../workloads/manifests.ts";
import { images, settle, startWith, stopPod, web } from "./pods.ts";

const runs = ({ cluster }: KubeHarness) => cluster.state.services.get(web)?.runs ?? [];
const outcomes = (api: KubeHarness) =>
  runs(api).flatMap((run) => (run.isDeleted ? [] : (run.cause ?? run.state)));
const pass = (api: KubeHarness, seconds: number) =>
  api.cluster.run(seconds * 1_000, undefined, 1_000);

t.test("backoffLimit counts the failures of all completions", async (t) => {
  await using api = await startWith(job({ completions: 5, backoffLimit: 2 }, "fails"));
  t.equal(images(api).length, 2, "the third attempt is not due yet");
  pass(api, 60);
  t.equal(images(api).length, 3);
  t.ok(reasons(await api.get("Job", "web")).includes("BackoffLimitExceeded"));
});

t.test("restarts in place and deleted pods count toward backoffLimit", async (t) => {
  await using api = await startWith(
    job({ backoffLimit: 2, template: template({}, { restartPolicy: "OnFailure" }) }),
  );
  for (const [restarts, outcome] of [
    [1, "active"],
    [2, "backoff_limit"],
  ] as const) {
    for (const { id } of api.cluster.running(web)) api.cluster.setStatus(id, { restarts });
    pass(api, 1);
    t.strictSame(outcomes(api), [outcome]);
  }
  await using other = await startWith(job({ backoffLimit: 0 }, "serves"));
  stopPod(other, 0);
  pass(other, 1);
  t.strictSame(outcomes(other), ["backoff_limit"]);
});

t.test("suspension stops the pods and restarts the deadline", async (t) => {
  const limited = (suspend: boolean) =>
    job({ suspend, backoffLimit: 0, activeDeadlineSeconds: 30 }, "serves");
  await using api = await startWith(limited(false));
  await settle(api, limited(true));
  t.strictSame(images(api), []);
  await settle(api, limited(false));
  t.strictSame(images(api), ["serves"]);
  api.run();
  t.strictSame([outcomes(api), images(api)], [["deadline"], []]);
});

t.test("a finished Job keeps its pods through edits, until its time to live ends", async (t) => {
  await using api = await startWith(job({ completions: 2 }));
  const before = taskIds(api);
  await settle(api, job({ completions: 2, parallelism: 2, ttlSecondsAfterFinished: 45 }));
  t.strictSame([outcomes(api), taskIds(api)], [["succeeded"], before]);
  api.run();
  t.strictSame([await api.list("Job"), await api.list("Pod")], [[], []]);
});

t.test("a completion is not repeated after its pod is deleted", async (t) => {
  await using api = await startWith(job({ completions: 2, completionMode: "Indexed" }, "serves"));
  for (const { id } of api.cluster.running(web)) api.cluster.setStatus(id, { phase: "completed" });
  pass(api, 1);
  stopPod(api, 0, true);
  await settle(api, job({ completions: 2, parallelism: 2, completionMode: "Indexed" }, "serves"));
  t.strictSame(
    api.cluster.running(web).map(({ slot }) => slot),
    [2],
  );
});

t.test("a work queue starts no pod after a success, and ends with its last pod", async (t) => {
  await using api = await startWith(job({ parallelism: 3 }, "serves"));
  for (const { id, slot } of api.cluster.running(web)) {
    t.strictSame(outcomes(api), ["active"]);
    api.cluster.setStatus(id, { phase: slot === 1 ? "completed" : "failed" });
    pass(api, 15);
  }
  t.strictSame([outcomes(api), images(api).length], [["succeeded"], 3]);
});

t.test("a bare pod that never restarts runs once, even if its node fails", async (t) => {
  await using api = await startWith(pod({}, { restartPolicy: "Never" }));
  api.cluster.setMember("n1", "failed");
  api.run();
  t.strictSame(api.cluster.perNode(web), { n1: 1 });
});

t.test("a CronJob keeps its history limit, and a deleted run loses its pods", async (t) => {
  await using api = await startWith(cronJob({ successfulJobsHistoryLimit: 2 }));
  pass(api, 200);
  const jobs = await api.list("Job");
  t.strictSame([runs(api).length, jobs.length, images(api).length], [4, 2, 2]);
  await api.delete("Job", jobs[1].metadata.name);
  pass(api, 5);
  t.strictSame([outcomes(api), images(api).length], [["succeeded"], 1]);
});

t.test("a forbidden run starts late, but not after its starting deadline", async (t) => {
  for (const [startingDeadlineSeconds, expected] of [
    [50, ["succeeded", "active"]],
    [10, ["succeeded"]],
  ] as const) {
    const jobTemplate = { spec: job({}, "serves").spec };
    await using api = await startWith(
      cronJob({ concurrencyPolicy: "Forbid", startingDeadlineSeconds, jobTemplate }),
    );
    pass(api, 90);
    for (const { id } of api.cluster.running(web))
      api.cluster.setStatus(id, { phase: "completed" });
    pass(api, 2);
    t.strictSame(outcomes(api), expected);
  }
});
