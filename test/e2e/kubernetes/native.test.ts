import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import {
  cronJob,
  job,
  pod,
  template,
  workload,
} from "../../features/kubernetes/workloads/manifests.ts";
import { KubeCluster, kubeClusterUnavailable } from "./cluster.ts";

const timeout = 600_000;
t.setTimeout(timeout);

const shell = (script: string) => ({
  image: "skein-test/web:1",
  imagePullPolicy: "Never",
  command: ["sh", "-c", script],
});
const server = shell(
  "echo started; mkdir -p /w; echo ok > /w/index.html; exec busybox httpd -f -p 8000 -h /w",
);

function deployment(name: string, container: object, spec: object = {}, settings: object = {}) {
  const labels = { app: name };
  const own = {
    ...template({ ...server, ...container }, { terminationGracePeriodSeconds: 1, ...spec }),
    metadata: { labels },
  };
  return workload(
    "Deployment",
    { selector: { matchLabels: labels }, template: own, ...settings },
    { name },
  );
}

function batch(name: string, script: string, spec: object = {}) {
  return {
    ...job({
      backoffLimit: 0,
      template: template(shell(script), { restartPolicy: "Never" }),
      ...spec,
    }),
    metadata: { name },
  };
}

const secret = (name: string, value: string) => ({
  apiVersion: "v1",
  kind: "Secret",
  metadata: { name },
  stringData: { value },
});

t.test(
  "skein up applies manifests on a non-voter, and explains each broken workload",
  { skip: kubeClusterUnavailable() ?? false, timeout },
  async (t) => {
    const cluster = await KubeCluster.start(t, 2);
    const up = async (...items: readonly object[]) => {
      const file = join(cluster.directory, "list.json");
      writeFileSync(file, JSON.stringify({ apiVersion: "v1", kind: "List", items }));
      const { status, stdout, stderr } = await cluster.hosts.skein(2, "up", "-f", file);
      return `${stdout}${stderr}exit ${status}`;
    };
    t.match(await up(secret("key", "a")), /created Secret.*exit 0/s);
    t.match(await up(secret("key", "a")), /unchanged Secret.*exit 0/s);
    t.match(await up(secret("key", "b")), /updated Secret.*exit 0/s);
    t.notMatch(await cluster.skein("token", "ls"), "apply-secrets");

    const healthy = await up(
      deployment("site", {}),
      {
        apiVersion: "v1",
        kind: "Service",
        metadata: { name: "front" },
        spec: {
          type: "NodePort",
          selector: { app: "site" },
          ports: [{ port: 80, targetPort: 8000, nodePort: 30_080 }],
        },
      },
      batch("brief", "true", { ttlSecondsAfterFinished: 0 }),
      {
        ...cronJob({ schedule: "0 0 29 2 *", jobTemplate: { spec: batch("", "true").spec } }),
        metadata: { name: "rare" },
      },
      pod(server),
    );
    t.match(healthy, /site: port 30080 of every node.*exit 0/s);
    const name = await cluster.kubectl(
      "get pods -l app=site -o jsonpath={.items[0].metadata.name}",
    );
    t.equal(await cluster.skein("logs", name), "started");
    t.equal(await cluster.skein("exec", `pod/${name}`, "busybox", "hostname"), name);
    t.match(await cluster.skein("why", `default/${name}`), `site.1 (${name})`);

    const broken = await up(
      deployment("site", { image: "skein-test/none:1" }),
      deployment("keyless", { envFrom: [{ secretRef: { name: "absent" } }] }),
      deployment(
        "diskless",
        { volumeMounts: [{ name: "a", mountPath: "/a" }] },
        { volumes: [{ name: "a", persistentVolumeClaim: { claimName: "gone" } }] },
      ),
      deployment("crashing", shell("sleep 2; exit 3")),
      deployment(
        "unready",
        { readinessProbe: { tcpSocket: { port: 1 }, periodSeconds: 1 } },
        {},
        { progressDeadlineSeconds: 20 },
      ),
      deployment("huge", { resources: { requests: { cpu: "500" } } }),
      batch("failing", "exit 3"),
    );
    for (const pattern of [
      /site do not start/,
      /keyless do not start.*absent/s,
      /diskless has pending tasks.*gone/s,
      /crashing do not stay up/,
      /unready timed out/,
      /huge has pending tasks/,
      /failing failed/,
      /exit 1$/,
    ])
      t.match(broken, pattern);
    t.notMatch(broken + (await cluster.hosts.skein(1, "status")).stdout, /Compose|job run/);
  },
);
