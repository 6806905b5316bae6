import { execFileSync } from "node:child_process";
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
} from "node:fs";
import t, { type Test } from "tap";
import type { Container, ContainerRequest } from "../../../../src/agent/runtime/index.ts";
import { PodInputs } from "../../../../src/features/pod-inputs/io/pod-inputs.ts";
import { templateOf } from "../../../../src/model/state/index.ts";
import { signerOf } from "../../secrets/value-set-nodes.ts";
import { KubeHarness } from "../harness.ts";
import { job, patch, pod, workload } from "../workloads/manifests.ts";
import { configMap, object, options, runPod, secret } from "./manifests.ts";

const arch = process.arch === "x64" ? "amd64" : process.arch;
const engine = {
  kind: "memory",
  version: "",
  os: "linux",
  arch,
  cpuMillis: 4_000,
  memoryBytes: 2 ** 30,
} as const;

/** Runs the prestart hook for the first container of the manifests' pod. */
async function setUp(t: Test, ...manifests: readonly object[]) {
  const api = await KubeHarness.start({ nodes: ["n1"] });
  const memory = mkdtempSync("/dev/shm/skein-test-");
  const directory = `${memory}/own`;
  const shared = `${memory}/shared`;
  t.teardown(() => rmSync(memory, { recursive: true, force: true }));
  t.teardown(() => api[Symbol.asyncDispose]());
  const task = await runPod(api, ...manifests);
  const containers = [{ taskId: task.id, state: { kind: "running" } } as Container];
  const runtime = { info: async () => engine, list: async () => containers };
  const restartDaemon = (prepareOwn = async () => true) => {
    const locations = { own: directory, shared, prepareOwn };
    const messageDirectory = `${memory}/messages`;
    return new PodInputs({
      ...api.deps,
      runtime,
      locations,
      messageDirectory,
      signer: signerOf("n1"),
    });
  };
  const inputs = restartDaemon();
  const template = templateOf(api.cluster.state, task);
  if (template === undefined) throw new Error("The task has no template");
  const network = { namespace: "default", hostname: "web", address: "198.18.1.9" };
  const request: ContainerRequest = {
    taskId: task.id,
    name: "",
    template,
    labels: { "skein.container": "app" },
    pod: network,
  };
  const start = async (daemon = inputs) => {
    const result = (await daemon.prepare(request, async (each) => each, options)).template;
    return {
      ...result,
      at: (target: string) => result.mounts.find((each) => each.target === target)?.source ?? "",
    };
  };
  return { api, directory, shared, containers, inputs, restartDaemon, start };
}

const read = (path: string) => readFileSync(path, "utf8");
const field = (name: string, fieldPath: string) => ({
  name,
  valueFrom: { fieldRef: { fieldPath } },
});
const amount = (name: string, resource: string, divisor?: string) => ({
  name,
  valueFrom: { resourceFieldRef: { resource, divisor } },
});
const password = { name: "PASSWORD", valueFrom: { secretKeyRef: { name: "db", key: "password" } } };

t.test("variables resolve in order, from imports, the pod's facts and service links", async (t) => {
  const env = [
    { name: "C_b", value: "$(C_b) $(IP) $$(C_a) $(MY_DB_SERVICE_PORT_SQL) $ $(C_a" },
    field("IP", "status.podIP"),
    field("NODE", "spec.nodeName"),
    amount("CPU", "requests.cpu"),
    amount("MEMORY", "limits.memory", "1Mi"),
    { name: "GONE", valueFrom: { configMapKeyRef: { name: "c", key: "z", optional: true } } },
  ];
  const envFrom = [
    { prefix: "C_", configMapRef: { name: "c" } },
    { secretRef: { name: "none", optional: true } },
  ];
  const { start } = await setUp(
    t,
    configMap("c", { a: "$$", b: "2" }),
    object("Service", "my-db", { spec: { ports: [{ name: "sql", port: 5432 }] } }),
    pod({
      env,
      envFrom,
      args: ["$(C_a) $(IP) $(NODE) $(CPU) $(MEMORY) $(GONE)"],
      resources: { limits: { cpu: "250m" } },
    }),
  );
  const { environment, command } = await start();
  t.equal(environment["C_b"], "2 $(IP) $(C_a) 5432 $ $(C_a");
  t.strictSame(command, ["$$ 198.18.1.9 n1 1 1024 $(GONE)"]);
  t.equal(environment["KUBERNETES_PORT"], "tcp://198.18.0.254:443");
});

for (const kind of ["Pod", "StatefulSet"]) {
  t.test(`the downward API of a ${kind} follows the edits of the pod`, async (t) => {
    const items = [
      { path: "role", fieldRef: { fieldPath: "metadata.labels['role']" } },
      { path: "annotations", fieldRef: { fieldPath: "metadata.annotations" } },
    ];
    const { spec } = pod(
      {
        env: [field("MODE", "metadata.annotations['mode']")],
        volumeMounts: [{ name: "info", mountPath: "/info" }],
      },
      { volumes: [{ name: "info", downwardAPI: { items } }] },
    );
    const metadata = { name: "web-0", labels: { app: "web" }, annotations: { mode: "a", old: "" } };
    const bare = { ...pod(), metadata, spec };
    const owner = kind === "Pod" ? bare : workload(kind, { template: { metadata, spec } });
    const { api, inputs, start } = await setUp(t, owner);
    const directory = (await start()).at("/info");
    await patch(api, bare, {
      metadata: { labels: { role: "primary" }, annotations: { mode: "b", old: null } },
    });
    await inputs.refresh(options);
    t.equal(read(`${directory}/role`), "primary");
    t.equal(read(`${directory}/annotations`), 'mode="b"');
    t.equal((await start()).environment["MODE"], "b", "a restarted container gets the new value");
  });
}

t.test("a pod of an indexed job gets its index", async (t) => {
  const { start } = await setUp(t, job({ completionMode: "Indexed", completions: 1 }, "web:1"));
  t.equal((await start()).environment["JOB_COMPLETION_INDEX"], "0");
});

t.test("a start names what is missing, and then gives a Secret only to the launcher", async (t) => {
  const container = {
    env: [password, { name: "URL", value: "db:$(PASSWORD)" }],
    command: ["/bin/sh", "-c", "echo $URL $(PASSWORD)"],
  };
  const { api, start } = await setUp(t, pod(container, { serviceAccountName: "app" }));
  for (const [message, remedy] of [
    [
      /ServiceAccount default\/app does not exist/,
      object("ServiceAccount", "app", { automountServiceAccountToken: false }),
    ],
    [/Secret default\/db does not exist/, secret("db", { other: "" })],
    [/has no key "password"/, secret("db", { password: "\0" })],
    [/PASSWORD contains a NUL byte/, secret("db", { password: "hunter2" })],
  ]) {
    await t.rejects(start(), { reason: "config_unavailable", message });
    await api.apply(remedy);
  }
  const template = await start();
  t.notMatch(JSON.stringify(template), /hunter2/);
  t.strictSame(
    template.mounts.map(({ target }) => target),
    ["/dev/termination-log", "/.skein-launcher"],
  );
  // /dev/shm may be mounted with `noexec`.
  const launcher = `${t.testdir()}/launcher`;
  chmodSync(template.at("/.skein-launcher"), 0o700);
  copyFileSync(template.at("/.skein-launcher"), launcher);
  t.equal(
    `${execFileSync(launcher, template.entrypoint, { env: template.environment })}`,
    "db:hunter2 hunter2\n",
  );
});

t.test("variables that double each other are refused", async (t) => {
  const { start } = await setUp(
    t,
    pod({
      env: Array.from({ length: 60 }, (_, i) => ({ name: `V${i + 1}`, value: `$(V${i})$(V${i})` })),
    }),
  );
  await t.rejects(start(), /too large/);
});

t.test("a subPathExpr cannot leave its volume, or be empty", async (t) => {
  const container = {
    envFrom: [{ configMapRef: { name: "c" } }],
    volumeMounts: [{ name: "v", mountPath: "/v", subPathExpr: "$(P)" }],
  };
  const { api, start } = await setUp(
    t,
    configMap("c", { P: "a/../.." }),
    pod(container, { volumes: [{ name: "v", configMap: { name: "c" } }] }),
  );
  await t.rejects(start(), /inside the volume/);
  await api.apply(configMap("c", { P: "" }));
  await t.rejects(start(), /has no value/);
});

t.test(
  "a directory follows its sources, keeps its mount points, and ends with the containers",
  async (t) => {
    const sources = [
      { configMap: { name: "c" } },
      {
        secret: { name: "db", optional: true, items: [{ key: "a", path: "sub/key", mode: 0o400 }] },
      },
      { downwardAPI: { items: [{ path: "labels", fieldRef: { fieldPath: "metadata.labels" } }] } },
    ];
    const volumeMounts = [
      { name: "v", mountPath: "/v/" },
      { name: "v", mountPath: "/v/sub/fixed", subPath: "a" },
    ];
    const web = pod({ volumeMounts }, { volumes: [{ name: "v", projected: { sources } }] });
    const { api, start, inputs, restartDaemon, containers, directory } = await setUp(
      t,
      configMap("c", { a: "1", b: "" }),
      web,
    );
    const { at } = await start();
    const root = at("/v");
    const [first, mountPoint] = [readlinkSync(`${root}/..data`), statSync(`${root}/sub/fixed`)];
    t.equal(
      read(`${at("/var/run/secrets/kubernetes.io/serviceaccount")}/ca.crt`),
      "the certificate",
    );
    await restartDaemon().refresh(options);
    t.equal(readlinkSync(`${root}/..data`), first, "nothing is swapped without a change");

    await api.apply(configMap("c", { a: "2" }), secret("db", { a: "s" }));
    await patch(api, web, { metadata: { labels: { tier: "web" } } });
    await restartDaemon().refresh(options);
    t.strictSame(
      readdirSync(root).sort(),
      [readlinkSync(`${root}/..data`), "..data", "a", "labels", "sub"].sort(),
    );
    t.strictSame([`${root}/a`, `${root}/sub/key`, `${root}/labels`, at("/v/sub/fixed")].map(read), [
      "2",
      "s",
      'tier="web"',
      "1",
    ]);
    t.equal(statSync(`${root}/sub/key`).mode & 0o777, 0o400);
    t.ok(mountPoint.isFile() && statSync(`${root}/sub/fixed`).ino === mountPoint.ino);
    t.equal(read((await start()).at("/v/sub/fixed")), "2", "a restart renews a subPath");

    await api.delete("ConfigMap", "c");
    await inputs.refresh(options);
    t.equal(read(`${(await start()).at("/v")}/a`), "2", "files outlast their source");
    await api.delete("Pod", "web");
    t.strictSame([await inputs.removeEnded(options), existsSync(root)], [true, true]);
    containers.pop();
    t.strictSame([await inputs.removeEnded(options), existsSync(directory)], [false, false]);
  },
);

const accountPath = "/var/run/secrets/kubernetes.io/serviceaccount";
const podWithConfig = pod(
  { volumeMounts: [{ name: "v", mountPath: "/v" }] },
  { volumes: [{ name: "v", configMap: { name: "c" } }] },
);

t.test("files and links that another program deletes come back", async (t) => {
  const { start, inputs, restartDaemon } = await setUp(
    t,
    configMap("c", { a: "1" }),
    podWithConfig,
  );
  const { at } = await start();
  const repairs = {
    "the next pass": () => inputs.refresh(options),
    "a daemon restart": () => restartDaemon().refresh(options),
    "a container restart": () => start(),
  };
  for (const [target, name] of Object.entries({ [accountPath]: "token", "/v": "a" })) {
    const root = at(target);
    const content = read(`${root}/${name}`);
    for (const deleted of [`..data/${name}`, name, "..data", readlinkSync(`${root}/..data`)]) {
      for (const [occasion, repair] of Object.entries(repairs)) {
        rmSync(`${root}/${deleted}`, { recursive: true });
        await repair();
        t.equal(read(`${root}/${name}`), content, `${deleted}, after ${occasion}`);
      }
    }
  }
});

t.test("a pod that started in shared memory stays there, and gets its updates", async (t) => {
  const { api, start, restartDaemon, shared, directory, containers } = await setUp(
    t,
    configMap("c", { a: "1" }),
    podWithConfig,
  );
  const root = (await start(restartDaemon(async () => false))).at("/v");
  t.ok(root.startsWith(shared));
  const upgraded = restartDaemon();
  await api.apply(configMap("c", { a: "2" }));
  await upgraded.refresh(options);
  t.equal(read(`${root}/a`), "2");
  t.equal((await start(upgraded)).at("/v"), root);
  t.notOk(existsSync(directory));
  await api.delete("Pod", "web");
  containers.pop();
  await upgraded.removeEnded(options);
  t.notOk(existsSync(root));
});

t.test("an engine that is down at first does not send pods to shared memory", async (t) => {
  const { start, restartDaemon, directory } = await setUp(t, pod({}));
  let isDown = true;
  const daemon = restartDaemon(async () => {
    if (isDown) throw new Error("engine down");
    return true;
  });
  await t.rejects(start(daemon), /engine down/);
  isDown = false;
  t.ok((await start(daemon)).at(accountPath).startsWith(directory));
});

t.test("the projected files of a pod are limited in number and in total size", async (t) => {
  const mounting = (length: number) =>
    pod(
      { volumeMounts: Array.from({ length }, (_, i) => ({ name: "v", mountPath: `/v${i}` })) },
      { volumes: [{ name: "v", configMap: { name: "c" } }] },
    );
  const emptyKeys = (length: number) =>
    configMap("c", Object.fromEntries(Array.from({ length }, (_, i) => [`k${i}`, ""])));
  await t.rejects((await setUp(t, emptyKeys(4_100), mounting(1))).start(), /exceed 16 MiB/);
  await t.rejects((await setUp(t, emptyKeys(1_000), mounting(17))).start(), /exceed 64 MiB/);
});

for (const [terminationMessagePath, mount, isMounted] of [
  ["/tmp/end", { mountPath: "/tmp" }, true],
  ["/tmp/end", { mountPath: "/tmp", readOnly: true }, false],
  ["/dev/termination-log", { mountPath: "/dev" }, false],
  ["/dev/stdout", { mountPath: "/tmp" }, false],
] as const)
  t.test(
    `a termination log at ${terminationMessagePath} beside ${JSON.stringify(mount)}`,
    async (t) => {
      const container = { terminationMessagePath, volumeMounts: [{ name: "a", ...mount }] };
      const { start } = await setUp(t, pod(container, { volumes: [{ name: "a" }] }));
      t.equal(existsSync((await start()).at(terminationMessagePath)), isMounted);
    },
  );
