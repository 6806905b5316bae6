// Workloads on two Docker nodes, driven by the real kubectl.

import t, { type Test } from "tap";
import { job, template, workload } from "../../features/kubernetes/workloads/manifests.ts";
import { type Settings, toObjects } from "../../parity/workload.ts";
import { KubeCluster, kubeClusterUnavailable } from "./cluster.ts";

const image = "skein-test/web:1";
const timeout = 600_000;
t.setTimeout(timeout);

t.test("Kubernetes workloads", { skip: kubeClusterUnavailable() ?? false, timeout }, async (t) => {
  const cluster = await KubeCluster.start(t, 2);
  const kubectl = cluster.kubectl.bind(cluster);
  const rollOut = (target: string) => kubectl(`rollout status ${target} --timeout=90s`);
  const waitFor = (words: string) => kubectl(`wait --timeout=90s ${words}`);
  const versionOf = (target: string) => cluster.sh(target, "echo $VERSION");
  const scenario = (name: string, run: (t: Test) => Promise<void>) =>
    t.test(name, { timeout }, run);

  await scenario("a Deployment rolls out, keeps its history, and is undone", async (t) => {
    await kubectl(`create deployment site --image=${image} --replicas=2`);
    await kubectl("annotate deploy/site kubernetes.io/change-cause=first");
    await rollOut("deploy/site");
    await kubectl("set image deploy/site web=skein-test/web:2");
    await rollOut("deploy/site");
    t.equal(await versionOf("deploy/site"), "2");
    t.match(await kubectl("rollout history deploy/site"), /1 +first\n2 /);
    await kubectl("rollout undo deploy/site");
    await rollOut("deploy/site");
    t.equal(await versionOf("deploy/site"), "1");
    t.equal((await cluster.get("rs")).items.length, 2);
    t.match(await kubectl("describe deploy/site"), /NewReplicaSet: +site-\w+ \(2\/2/);
  });

  await scenario(
    "an image that one node has runs on all, and a restart takes its new build",
    async (t) => {
      const versions = async () => {
        await rollOut("ds/web");
        const names = await kubectl("get pods -l app=web -o name");
        return await Promise.all(names.split("\n").map(versionOf));
      };
      // Nothing listens on this port of a test host.
      const local = "localhost:1/local:latest";
      cluster.hosts.docker(2, "tag", image, local);
      await cluster.apply(workload("DaemonSet", { template: template({ image: local }) }));
      t.same(await versions(), ["1", "1"]);
      cluster.hosts.docker(2, "tag", "skein-test/web:2", local);
      await kubectl("rollout restart ds/web");
      t.same(await versions(), ["2", "2"]);
      await kubectl("rollout undo ds/web");
      t.same(await versions(), ["1", "1"]);
    },
  );

  await scenario("a pod with a claim returns if its node refuses the successor", async (t) => {
    const mistakes: Record<string, Settings> = {
      root: { container: { securityContext: { runAsNonRoot: true } } },
      command: { container: { command: ["/typo"] } },
      path: {
        pod: { volumes: [{ name: "data", hostPath: { path: "/typo", type: "Directory" } }] },
      },
    };
    const check = async (namespace: string, mistake: Settings) => {
      const deploy = (settings: Settings) =>
        cluster.apply(
          ...toObjects("Recreate", { image, volume: "data", ...settings }).map((object) => ({
            ...object,
            metadata: { ...object.metadata, namespace },
          })),
        );
      const target = `deploy/web -n ${namespace}`;
      await kubectl(`create namespace ${namespace}`);
      await deploy({});
      await rollOut(target);
      const oldPod = await kubectl(`get pods -n ${namespace} -o name`);
      await deploy({ image: "skein-test/web:2", ...mistake });
      await waitFor(`${oldPod} -n ${namespace} --for=delete`);
      await kubectl(`wait --timeout=180s ${target} --for=condition=Available`);
      t.equal(await versionOf(target), "1", namespace);
      t.match(await cluster.skein("why", `${namespace}/web`), /runAsNonRoot|\/typo/, namespace);
    };
    await Promise.all(Object.entries(mistakes).map(([name, mistake]) => check(name, mistake)));
  });

  await scenario("an unknown image shows ErrImagePull until the Pod gets another", async (t) => {
    await kubectl("run bare --image=localhost:1/missing:1");
    await waitFor(
      "pod/bare --for=jsonpath={.status.containerStatuses[0].state.waiting.reason}=ErrImagePull",
    );
    await kubectl(`set image pod/bare bare=${image}`);
    await waitFor("pod/bare --for=condition=Ready");
    const exported = await kubectl("get pod/bare -o yaml");
    await kubectl("delete pod/bare");
    await cluster.apply(exported);
    await waitFor("pod/bare --for=condition=Ready");
    t.equal(await versionOf("bare"), "1");
  });

  await scenario("kubectl run --rm passes input and returns the exit code", async (t) => {
    const words = `run once --rm -i --restart=Never --image=${image} --command -- sh`;
    const result = await cluster.tryKubectl(words.split(" "), "echo $((6 * 7)); exit 3\n");
    t.match(result, { status: 3, stdout: /^42$/m }, result.stderr);
  });

  await scenario("Jobs complete, from a CronJob or with their index", async (t) => {
    await kubectl(`create cronjob yearly --image=${image} --schedule=@yearly -- sh -c`, "echo ran");
    await kubectl("create job now --from=cronjob/yearly");
    const command = ["sh", "-c", "echo $JOB_COMPLETION_INDEX `hostname`"];
    const own = template({ image, command }, { restartPolicy: "Never" });
    await cluster.apply(job({ completions: 2, completionMode: "Indexed", template: own }));
    await waitFor("job/now job/web --for=condition=Complete");
    t.equal(await kubectl("logs job/now"), "ran");
    t.strictSame(await cluster.sortedLogs("job-name=web"), ["0 web-0", "1 web-1"]);
  });

  await scenario("a native service is scaled, restarted and entered as a Deployment", async (t) => {
    await cluster.skein("run", "-d", "--restart", "always", "--name", "native", image);
    await kubectl("scale deploy/native --replicas=2");
    await kubectl("rollout restart deploy/native");
    await rollOut("deploy/native");
    t.equal(await versionOf("deploy/native"), "1");
    t.match(await kubectl("get all"), /deployment.apps\/native +2\/2/);
  });
});
