// Sandboxed pods on a real engine: their network, life cycle, probes and security contexts.

import { once } from "node:events";
import t from "tap";
import { selectedEngine } from "../../../scripts/engines/engines.ts";
import { collect } from "../test-hosts.ts";
import { KubeCluster, kubeClusterUnavailable } from "./cluster.ts";

const image = "skein-test/web:1";
const idle = 'trap "exit 0" TERM; sleep 9999 & wait';
const timeoutMs = 120_000;

function container(name: string, script: string, fields: object = {}) {
  return { name, image, command: ["sh", "-c", script], ...fields };
}

function pod(name: string, spec: object) {
  return { apiVersion: "v1", kind: "Pod", metadata: { name }, spec };
}

const server = pod("server", {
  hostname: "db",
  subdomain: "peers",
  hostAliases: [{ ip: "192.0.2.7", hostnames: ["legacy"] }],
  dnsConfig: { searches: ["example.test"], options: [{ name: "timeout", value: "3" }] },
  securityContext: { sysctls: [{ name: "net.core.somaxconn", value: "777" }] },
  initContainers: [container("init", "hostname -i >> /dev/shm/index.html")],
  containers: [
    container(
      "web",
      `cat /proc/sys/kernel/random/uuid; httpd -p $(hostname -i):8080 -h /dev/shm; ${idle}`,
      {
        ports: [{ name: "http", containerPort: 8080, hostPort: 8099 }],
        readinessProbe: { httpGet: { port: "http" }, timeoutSeconds: 10 },
        livenessProbe: {
          exec: { command: ["ls", "/www"] },
          periodSeconds: 2,
          timeoutSeconds: 60,
          failureThreshold: 1,
        },
      },
    ),
    container("other", idle),
  ],
});

const client = pod("client", {
  shareProcessNamespace: true,
  securityContext: {
    runAsUser: 1000,
    runAsGroup: 2000,
    supplementalGroups: [3000],
    runAsNonRoot: true,
  },
  containers: [
    container("main", idle, {
      securityContext: {
        readOnlyRootFilesystem: true,
        allowPrivilegeEscalation: false,
        capabilities: { drop: ["ALL"] },
      },
    }),
    container("reader", "read line; echo got $line", {
      stdin: true,
      // The same host port keeps the two pods on different nodes.
      ports: [{ containerPort: 1, hostPort: 8099 }],
    }),
  ],
});

t.setTimeout(900_000);
t.test(
  "sandboxed pods",
  { skip: kubeClusterUnavailable() ?? false, timeout: 900_000 },
  async (t) => {
    const cluster = await KubeCluster.start(t, 2);
    const { hosts, watch } = cluster;
    const test = (name: string, body: (subtest: typeof t) => Promise<void>) =>
      t.test(name, { timeout: 300_000 }, body);
    const waitFor = async (name: string, path: string, value: string | number) => {
      const condition = `--for=jsonpath={.status.${path}}=${value}`;
      await cluster.kubectl(`wait pod/${name} --timeout=60s`, condition).catch(async (cause) => {
        throw new Error(JSON.stringify((await cluster.get(`pod ${name}`)).status), { cause });
      });
    };
    const web = 'containerStatuses[?(@.name=="web")]';
    const ready = 'conditions[?(@.type=="Ready")].status';
    const findIds = (name: string) =>
      hosts
        .docker(
          node,
          "ps",
          "-q",
          "-f",
          "label=skein.service=default/server",
          "-f",
          `label=skein.container=${name}`,
        )
        .stdout.trim();

    await cluster.apply(server, client);
    await waitFor("server", ready, "True");
    await waitFor("client", ready, "True");
    const {
      status: { podIP },
      spec: { nodeName },
    } = await cluster.get("pod server");
    const node = Number(nodeName.slice(1));
    const waitUntilServed = () =>
      watch.until("the client reads one line from the init container", timeoutMs, async () => {
        return (await cluster.sh("client", `wget -qO- ${podIP}:8080 || true`)) === podIP;
      });

    await test("a pod binds its podIP, and has its names and DNS settings", async (t) => {
      await waitUntilServed();
      const own = await cluster.sh(
        "server",
        "hostname; hostname -f; hostname -i; cat /proc/sys/net/core/somaxconn",
      );
      t.same(own.split("\n"), ["db", "db.peers.default.svc.cluster.local", podIP, "777"]);
      const files = await cluster.sh("server", "cat /etc/hosts /etc/resolv.conf");
      t.match(files, /^# Kubernetes-managed hosts file/);
      t.match(files, /^192.0.2.7\tlegacy$/m);
      t.match(
        files,
        /^search default.svc.cluster.local svc.cluster.local cluster.local example.test$/m,
      );
      t.match(files, /^options ndots:5 timeout:3$/m);
      t.equal(
        await cluster.sh("client", `wget -qO- ${hosts.address(node)}:8099`),
        podIP,
        "host port",
      );
    });

    await test("the security context applies, and the sandbox reaps orphans", async (t) => {
      const found = await cluster.sh("client", "(true &); cat /proc/self/status /proc/mounts");
      for (const line of [
        /^Uid:\t1000/m,
        /^Gid:\t2000/m,
        /^Groups:.*3000/m,
        /^CapBnd:\t0+$/m,
        /^NoNewPrivs:\t1/m,
        / \/ \S+ ro,/,
      ])
        t.match(found, line);
      const processes = await cluster.sh("client", "ps -o pid,stat,comm");
      t.match(processes, /^ +1 S +pause$/m);
      t.notMatch(processes, / Z /);
    });

    await test("attach reaches the named container", async (t) => {
      const { stdout } = await cluster.tryKubectl(
        ["attach", "-i", "client", "-c", "reader"],
        "it\n",
      );
      await waitFor("client", 'containerStatuses[?(@.name=="reader")].restartCount', 1);
      t.equal(await cluster.kubectl("logs client -c reader --previous"), "got it", stdout);
      const args = ["run", "once", "-i", "--rm", "--restart=Never", `--image=${image}`, "--", "sh"];
      t.match(await cluster.tryKubectl(args, "echo $((6*7)); exit 3\n"), {
        status: 3,
        stdout: "42",
      });
    });

    await test("a terminal, port forwarding and metrics reach a pod", async (t) => {
      const run = `kubectl run term -it --rm --restart=Never --image=${image} -- sh`;
      const terminal = cluster.open("script", "-qec", run, "/dev/null");
      terminal.stdin.write("busybox tty; exit\n");
      t.match(await collect(terminal), { status: 0, stdout: "/dev/pts/0" });
      const forward = cluster.open("kubectl", "port-forward", "server", "8080");
      t.teardown(() => void forward.kill());
      await once(forward.stdout, "data");
      t.match(await collect(cluster.open("busybox", "wget", "-qO-", "127.0.0.1:8080")), {
        stdout: podIP,
      });
      t.match(await cluster.skein("stats", "--no-stream"), /server.*\d[KM] /);
    });

    await test("a failed liveness probe replaces one container and keeps its log", async (t) => {
      const [log, other] = [await cluster.kubectl("logs server"), findIds("other")];
      await cluster.sh("server", "busybox rm -r /www");
      await waitFor("server", `${web}.restartCount`, 1);
      await waitUntilServed();
      t.equal(findIds("other"), other);
      t.not(await cluster.kubectl("logs server"), log);
      t.equal(await cluster.skein("logs", "server", "--previous", "--no-log-prefix"), log);
    });

    await test("a pod survives its daemon, its sandbox, its image and its engine", async (t) => {
      const before = findIds("web");
      await hosts.signalDaemon(node, "SIGKILL");
      hosts.startDaemon(node);
      await watch.untilReady();
      await waitUntilServed();
      t.equal(findIds("web"), before);
      // Podman would remove the containers with their image.
      if (selectedEngine !== "podman")
        t.equal(hosts.docker(node, "rmi", "-f", "skein-pause:1").status, 0);
      hosts.docker(node, "kill", findIds("POD"));
      await waitFor("server", `${web}.restartCount`, 2);
      await waitUntilServed();
      // Podman's containers do not end with its service.
      if (selectedEngine === "podman") return;
      await hosts.restartEngine(node);
      await waitFor("server", `${web}.restartCount`, 3);
      await waitUntilServed();
    });

    await test("pods end or wait with their reason, and keep their logs", async (t) => {
      const onHost = { hostNetwork: true, hostPID: true, hostIPC: true };
      const sidecar = container("side", 'trap "cat /bye; exit 0" TERM; sleep 9999 & wait', {
        restartPolicy: "Always",
        lifecycle: { preStop: { exec: { command: ["sh", "-c", "echo bye > /bye"] } } },
      });
      const hog = container("main", "sleep 1; x=x; while :; do x=$x$x; done", {
        resources: { limits: { memory: "16Mi" } },
      });
      await cluster.apply(
        pod("done", {
          ...onHost,
          restartPolicy: "Never",
          initContainers: [sidecar],
          containers: [container("main", "hostname")],
        }),
        pod("root", {
          securityContext: { runAsNonRoot: true },
          containers: [container("main", idle)],
        }),
        pod("hog", { restartPolicy: "Never", containers: [hog] }),
      );
      await waitFor("done", "initContainerStatuses[0].state.terminated.exitCode", 0);
      await waitFor("done", "phase", "Succeeded");
      t.match(await cluster.kubectl("logs done"), /^m[12]$/);
      t.equal(await cluster.kubectl("logs done -c side"), "bye");
      await waitFor(
        "root",
        "containerStatuses[0].state.waiting.reason",
        "CreateContainerConfigError",
      );
      t.match((await hosts.skein(1, "why", "root")).stdout, "runAsNonRoot");
      t.match(await cluster.skein("events", "root"), /StartFailed.*runAsNonRoot/);
      await waitFor("hog", "containerStatuses[0].state.terminated.reason", "OOMKilled");
      await watch.until("the OOM kill is an event", timeoutMs, async () =>
        (await cluster.skein("events", "hog")).includes("set resources.limits.memory"),
      );
    });

    await test("containers leave termination messages", async (t) => {
      const log = "/dev/termination-log";
      const fromLogs = { terminationMessagePolicy: "FallbackToLogsOnError" };
      const containers = [
        container("default", `printf done > ${log}`),
        container("custom", "printf elsewhere > /var/end", {
          terminationMessagePath: "/var/end",
          securityContext: { readOnlyRootFilesystem: true },
        }),
        container("failed", "echo one; printf two; exit 1", fromLogs),
        container("passed", "echo unused", fromLogs),
        container("both", `echo unused; printf file > ${log}; exit 1`, fromLogs),
      ];
      const flood = `dd if=/dev/zero of=${log} bs=1M count=20 || printf full > ${log}`;
      await cluster.apply(
        pod("notes", { restartPolicy: "Never", securityContext: { runAsUser: 1000 }, containers }),
        pod("flood", { containers: [container("main", `busybox ${flood}`)] }),
      );
      await waitFor("notes", "phase", "Failed");
      for (const [index, message] of [
        "done",
        "elsewhere",
        "one\ntwo",
        undefined,
        "file",
      ].entries()) {
        const { state } = (await cluster.get("pod notes")).status.containerStatuses[index];
        t.equal(state.terminated.message, message);
      }
      await waitFor("flood", "containerStatuses[0].lastState.terminated.message", "full");
    });

    await test("a subPathExpr that leaves its volume is a configuration error", async (t) => {
      const main = container("main", idle, {
        env: [{ name: "PART", value: ".." }],
        volumeMounts: [{ name: "work", mountPath: "/work", subPathExpr: "$(PART)" }],
      });
      await cluster.apply(pod("subpath", { volumes: [{ name: "work" }], containers: [main] }));
      await waitFor(
        "subpath",
        "containerStatuses[0].state.waiting.reason",
        "CreateContainerConfigError",
      );
      t.match(await cluster.kubectl("get pod subpath -o json"), "leads outside the volume");
    });

    await test("deleting pods removes all their containers", async (t) => {
      // A host also lists the mounts that other tests had when it was started.
      const ownLogs = 'for d in /run/skein-pods-*; do grep "$d/.*/termination" /proc/mounts; done';
      const hasLogs = () => [1, 2].some((host) => hosts.exec(host, ["sh", "-c", ownLogs]).stdout);
      t.ok(hasLogs(), "running pods have their termination logs mounted");
      await cluster.kubectl("delete pods --all --timeout=120s");
      await watch.until("no container is left", timeoutMs, async () =>
        [1, 2].every((host) => hosts.docker(host, "ps", "-aq").stdout === ""),
      );
      await watch.until("no termination log is mounted", timeoutMs, () => !hasLogs());
      t.notMatch(await cluster.skein("events"), "NetworkDegraded");
    });
  },
);
