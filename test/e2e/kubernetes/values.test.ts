// ConfigMaps, Secrets and the in-cluster API on a real engine. The pods run on m2, which is no voter.

import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { dirname } from "node:path";
import t from "tap";
import { KubeCluster, kubeClusterUnavailable, outputOf } from "./cluster.ts";
import { findKubeTool } from "./tools.ts";

const password = randomBytes(12).toString("hex");
const large = randomBytes(600_000).toString("base64");
const timeoutMs = 120_000;
const skip = kubeClusterUnavailable() ?? false;
const account = "/var/run/secrets/kubernetes.io/serviceaccount";

const secret = `
apiVersion: v1
kind: Secret
metadata: { name: db }
stringData: { password: "${password}" }`;

const config = (level: string) => `
apiVersion: v1
kind: ConfigMap
metadata: { name: conf }
data:
  level: ${level}
  run.sh: |
    #!/bin/sh
    echo "$1" > /dev/shm/argument; trap "exit 0" TERM; sleep 9999 & wait`;

const pod = `
apiVersion: v1
kind: Pod
metadata: { name: app, labels: { tier: web } }
spec:
  nodeSelector: { kubernetes.io/hostname: m2 }
  securityContext: { fsGroup: 2000 }
  containers:
    - name: app
      image: skein-test/web:1
      imagePullPolicy: Never
      command: [/conf/run.sh, "--url=$(URL)"]
      securityContext: { runAsUser: 1000, readOnlyRootFilesystem: true, allowPrivilegeEscalation: false }
      env:
        - { name: PASSWORD, valueFrom: { secretKeyRef: { name: db, key: password } } }
        - { name: NODE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
        - { name: URL, value: "$(PASSWORD)@$(NODE)/{{.Task.ID}}" }
      readinessProbe:
        exec: { command: [sh, -c, 'test "$(PASSWORD)" = "$PASSWORD"'] }
        timeoutSeconds: 30
      volumeMounts:
        - { name: conf, mountPath: /conf }
        - { name: db, mountPath: /conf/db }
        - { name: scratch, mountPath: /conf/scratch }
        - { name: conf, mountPath: /conf/fixed, subPath: level }
        - { name: conf, mountPath: /conf/scratch/level, subPath: level }
    - name: image-command
      image: skein-test/web:1
      imagePullPolicy: Never
      env: [{ name: VERSION, valueFrom: { secretKeyRef: { name: small, key: v } } }]
  volumes:
    - { name: conf, configMap: { name: conf, defaultMode: 0555 } }
    - { name: db, projected: { defaultMode: 0400, sources: [secret: { name: db }, secret: { name: large }] } }
    - { name: scratch, emptyDir: {} }`;

t.setTimeout(600_000);
t.test("pods get their values", { skip, timeout: 600_000 }, async (t) => {
  const cluster = await KubeCluster.start(t, 2);
  const { hosts, watch } = cluster;
  cluster.targets = [2];
  const sh = (script: string) => cluster.sh("app -c app", script);
  const onNode = async (script: string) =>
    outputOf([script], await hosts.execAsync(2, ["sh", "-c", script]));
  const untilOutput = (script: string, expected: string) =>
    watch.until(
      `${script} prints ${expected}`,
      timeoutMs,
      async () => (await sh(script).catch(String)) === expected,
    );
  const { id } = (await watch.nodes(2)).find(({ name }) => name === "m2") ?? {};
  const memory = `/run/skein-pods-${id}`;
  // As on Debian. It affects only the mount namespace of m2.
  await onNode("mount -o remount,bind,noexec /run");

  await t.test("a pod waits for its Secret, and starts when it appears", async (t) => {
    await cluster.kubectl("create secret generic small --from-literal v=7");
    const big = { apiVersion: "v1", kind: "Secret", metadata: { name: "large" }, data: { large } };
    outputOf(["create"], await cluster.tryKubectl(["create", "-f", "-"], JSON.stringify(big)));
    await cluster.apply(config("info"), pod);
    await watch.until("the pod waits", timeoutMs, async () =>
      /CreateContainerConfigError/.test(await cluster.kubectl("get pod app")),
    );
    t.match(await cluster.kubectl("get pod app -o json"), /The Secret default\/db does not exist/);
    await cluster.apply(secret);
    await cluster.kubectl("wait pod app --for condition=Ready --timeout 90s");
    t.equal(await sh("cat /dev/shm/argument"), `--url=${password}@m2/{{.Task.ID}}`);
    t.equal(await sh("echo $PASSWORD $(cat /conf/db/password)"), `${password} ${password}`);
    t.equal(await sh("busybox stat -Lc '%a %g %s' /conf/db/large"), "440 2000 600000");
    t.equal(await sh("busybox wget -qO- localhost"), "app 7", "the image's own command runs");
    t.ok((await cluster.get("secret large")).data.large === large);
  });

  await t.test("no disk of a node or an engine has the Secret", async (t) => {
    for (const number of [1, 2]) {
      const find = (text: string) =>
        spawnSync("grep", ["-rlF", "-D", "skip", text, dirname(hosts.dataPath(number))], {
          encoding: "utf8",
        }).stdout;
      t.strictSame([password, btoa(password), large.slice(0, 40)].map(find), ["", "", ""]);
      if (number === 2) t.not(find("PASSWORD=$(PASSWORD)"), "", "the engine's files were searched");
    }
  });

  await t.test("a change reaches directories, but not a subPath", async (t) => {
    await cluster.apply(config("debug"));
    await untilOutput("cat /conf/level", "debug");
    t.equal(
      await sh("cat /conf/fixed /conf/scratch/level /conf/db/password"),
      `infoinfo${password}`,
    );
  });

  await t.test("ordinary clients read the API as far as the pod's roles allow", async (t) => {
    // The image has no clients, so those of the host run in the network of the pod.
    const [container = ""] = hosts
      .docker(2, "ps", "-q", "-f", "label=skein.container=app")
      .stdout.split("\n");
    const pid = hosts.docker(2, "inspect", "-f", "{{.State.Pid}}", container).stdout.trim();
    const address = await sh("echo $KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT");
    await onNode(`mkdir -p ${dirname(account)}; ln -s /proc/${pid}/root${account} ${account}`);
    const [host, port] = address.split(":");
    const inPod = (command: string) =>
      onNode(
        `nsenter -n -t ${pid} env -i PATH=/usr/bin:/bin HOME=/run KUBERNETES_SERVICE_HOST=${host} KUBERNETES_SERVICE_PORT=${port} ${command} 2>&1; true`,
      );
    const kubectl = (words: string) => inPod(`${findKubeTool("kubectl")} ${words}`);
    t.match(
      await kubectl("get pods"),
      /no role lets system:serviceaccount:default:default list pods/,
    );
    await cluster.kubectl(
      "create rolebinding app --clusterrole edit --serviceaccount default:default",
    );
    await cluster.kubectl("create secret generic unused --from-literal v=8");
    t.equal(await kubectl("get secret unused -o jsonpath={.data.v}"), btoa("8"));
    t.equal((await cluster.get("secret unused")).data.v, btoa("8"));
    t.match(await kubectl("annotate secret unused by=pod"), /annotated/);
    t.match(await kubectl("create configmap c -n kube-system"), /only in its own namespace/);
    t.match(await sh("busybox nslookup kubernetes.default.svc.cluster.local"), host);
    const curl = `curl -sS --cacert ${account}/ca.crt -H "Authorization: Bearer $(cat ${account}/token)"`;
    t.match(
      await inPod(
        `${curl} --connect-to ::${address} https://kubernetes.default.svc/api/v1/namespaces/default/pods`,
      ),
      /"PodList"/,
    );
    t.match(
      await inPod(`${curl} -k https://${hosts.address(2)}:7946/v1/services`),
      /token is not known/,
    );
    const strict = `openssl s_client -x509_strict -CAfile ${account}/ca.crt -verify_ip ${host} -connect ${address} </dev/null`;
    t.match(await inPod(strict), /Verification: OK/);
    t.match(await cluster.skein("audit"), /system:serviceaccount:default:default/);
  });

  await t.test("the files return after a reboot, and end with the pod", async (t) => {
    await hosts.kill(2);
    await hosts.start(2);
    hosts.startDaemon(2);
    await untilOutput("cat /conf/fixed /conf/db/password", `debug${password}`);
    t.not(await onNode(`ls ${memory}`), "");
    await cluster.kubectl("delete pod app");
    await watch.until(
      "the files are gone",
      timeoutMs,
      async () => (await onNode(`ls ${memory}; true`)) === "",
    );
  });
});
