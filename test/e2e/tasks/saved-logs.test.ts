import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import type { TaskView } from "../../../src/api/contract/index.ts";
import { resolveNodePaths } from "../../../src/node/paths.ts";
import { job, pod, template } from "../../features/kubernetes/workloads/manifests.ts";
import { KubeCluster, kubeClusterUnavailable } from "../kubernetes/cluster.ts";

const timeout = 600_000;
t.setTimeout(timeout);

const shell = (script: string) => ({ image: "skein-test/web:1", command: ["sh", "-c", script] });

t.test(
  "the logs of containers that Docker removed on m2 are read on m1",
  { skip: kubeClusterUnavailable() ?? false, timeout },
  async (t) => {
    const cluster = await KubeCluster.start(t, 2);
    const { hosts, watch } = cluster;
    const logs = (...args: string[]) => cluster.skein("logs", "--since", "1h", ...args);
    const listTasks = (namespace: string) => hosts.skeinJson<TaskView[]>(1, "ps", "-n", namespace);
    const until = (what: string, test: () => Promise<boolean>) => watch.until(what, 90_000, test);
    const listContainers = async (name: string) =>
      (await hosts.execAsync(2, ["docker", "ps", "-aq", "--filter", `name=${name}`])).stdout.trim();

    function up(script: string, ...flags: string[]) {
      const deploy = {
        placement: { constraints: ["node.hostname == m2"] },
        update_config: { order: "stop-first", monitor: "5s", failure_action: "rollback" },
      };
      const web = { ...shell(script), stop_grace_period: "1s", deploy };
      const file = join(cluster.directory, "compose.yaml");
      writeFileSync(file, JSON.stringify({ name: "shop", services: { web } }));
      return hosts.skein(1, "up", "-f", file, ...flags);
    }

    async function startHolder() {
      hosts.startDaemon(2);
      await until(
        "m2 is back",
        async () => (await watch.seesAllReady(2)) && (await watch.seesAllReady(1)),
      );
    }

    const onHolder = { nodeSelector: { "kubernetes.io/hostname": "m2" } };
    const namespace = { apiVersion: "v1", kind: "Namespace", metadata: { name: "batch" } };
    const initContainers = [{ name: "prepare", ...shell("echo prepared") }];
    const report = job({
      ttlSecondsAfterFinished: 0,
      template: template(shell("busybox seq 50000"), {
        ...onHolder,
        initContainers,
        restartPolicy: "Never",
      }),
    });
    const failsTwice = {
      ...shell("echo >>/v/runs; n=$(busybox wc -l </v/runs); echo run $n; [ $n = 3 ] && sleep 600"),
      volumeMounts: [{ name: "runs", mountPath: "/v" }],
    };
    const flaky = pod(failsTwice, {
      ...onHolder,
      volumes: [{ name: "runs", emptyDir: {} }],
      terminationGracePeriodSeconds: 1,
    });
    await cluster.apply(
      namespace,
      { ...report, metadata: { namespace: "batch", name: "report" } },
      { ...flaky, metadata: { namespace: "batch", name: "flaky" } },
    );

    await t.test("after an automatic rollback, and after a daemon restart", async (t) => {
      t.has(await up("echo working; sleep 600"), { status: 0 });
      const failed = await up("echo no database; exit 1");
      t.match(failed.stderr, /was rolled back.*skein logs shop\/web --since 1h/);
      await until("only the restored revision is left", async () => {
        const tasks = await listTasks("shop");
        return tasks.length === 1 && tasks[0]?.revision === 3 && tasks[0].status === "running";
      });
      const output = await logs("shop/web");
      t.match(
        output,
        /^web.1 \(m2, revision 1\) \| working\n(web.1 \(m2, revision 2\) \| no database\n)+web.1 \(m2\) \| working$/,
      );
      t.equal(
        await cluster.skein("logs", "shop/web.1", "--previous", "--tail", "1"),
        "no database",
      );

      await hosts.signalDaemon(2, "SIGTERM");
      await startHolder();
      t.equal(await logs("shop/web"), output);
    });

    await t.test("after a Job's time to live", async (t) => {
      await until(
        "the Job is gone",
        async () =>
          (await cluster.get("jobs -n batch")).items.length === 0 &&
          (await listContainers("batch-report")) === "",
      );
      const lines = (await logs("batch/report", "--no-log-prefix")).split("\n");
      t.strictSame([lines.length, lines.at(-1)], [10_000, "50000"]);
      t.equal(await logs("batch/report", "-c", "prepare", "--no-log-prefix"), "prepared");
    });

    await t.test("after the restarts of a pod's container", async (t) => {
      await until("the third run has begun", async () =>
        (await logs("batch/flaky")).includes("run 3"),
      );
      t.equal(await logs("batch/flaky", "--no-log-prefix"), "run 1\nrun 2\nrun 3");
      t.equal(await cluster.kubectl("logs -n batch flaky --previous"), "run 2");
    });

    await t.test("not once the namespaces are recreated, also while m2 is offline", async (t) => {
      cluster.targets = [1];
      await cluster.kubectl("delete namespace batch");
      await cluster.apply(namespace);
      t.equal(await logs("-n", "batch"), "");
      t.has(await hosts.skein(1, "logs", "--since", "1h", "batch/report"), { status: 6 });

      await hosts.signalDaemon(2, "SIGTERM");
      await cluster.skein("ns", "rm", "shop", "--yes");
      await up("echo successor; sleep 600", "--no-wait");
      await startHolder();
      await until("the successor runs", async () => (await logs("shop/web")).includes("successor"));
      t.equal(await logs("shop/web"), "web.1 (m2) | successor");
      const directory = join(hosts.dataPath(2), resolveNodePaths(".").savedLogs);
      await until("the files are deleted", async () => readdirSync(directory).length === 0);
    });
  },
);
