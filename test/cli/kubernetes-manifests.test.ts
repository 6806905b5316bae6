import { request } from "node:http";
import t, { type Test } from "tap";
import type { ApiClient, ApiTransport } from "../../src/api/client/client.ts";
import { sendHttpRequest } from "../../src/api/client/io/http-transport.ts";
import { TransportError } from "../../src/api/client/io/transport-error.ts";
import { down } from "../../src/cli/commands/deploy/down.ts";
import { plan } from "../../src/cli/commands/deploy/plan.ts";
import { up } from "../../src/cli/commands/deploy/up.ts";
import { KubeHarness } from "../features/kubernetes/harness.ts";
import { statefulSet } from "../features/kubernetes/storage/manifests.ts";
import { quietSession, statusWith } from "./views.ts";

const config = (name: string, rest = "data: {price: $5 é}") =>
  `apiVersion: v1\nkind: ConfigMap\nmetadata: {name: ${name}}\n${rest}\n`;
const claim = `apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
`;

/** Returns a function that runs a command in the namespace `shop`, and returns its output. */
function connect(t: Test, kube: KubeHarness, files: Parameters<Test["testdir"]>[0]) {
  const { hostname, port } = new URL(kube.url);
  const errors = {
    where: kube.url,
    describe: ({ message }: Error) => new TransportError("unreachable", message),
  };
  const transport: ApiTransport = {
    send: (each) => sendHttpRequest(request, { hostname, port }, each, errors),
  };
  const call = async (name: string) => (name === "status" ? statusWith({ hasQuorum: true }) : []);
  const workingDirectory = t.testdir(files);
  return async (
    command: typeof up | typeof plan | typeof down,
    file: string,
    flags: object = {},
  ) => {
    const output: string[] = [];
    const session = quietSession({ transport, call } as unknown as ApiClient, {
      workingDirectory,
      namespace: "shop",
      note: (text) => /^warning: \S+:/.test(text) && output.push(text),
      print: (text) => output.push(text),
    });
    await command(session, { file: [file], wait: false, ...flags });
    return output.join("");
  };
}

t.test("up applies a directory, and down keeps claims unless asked", async (t) => {
  await using kube = await KubeHarness.start();
  const run = connect(t, kube, {
    k8s: { "a.yaml": config("a"), "b.yml": claim, "README.md": "#" },
    "new.yaml": config("a", ""),
  });
  const [a, data] = ["ConfigMap shop/a\n", "PersistentVolumeClaim shop/data\n"];
  t.equal(await run(up, "k8s", { dryRun: true }), `would create ${a}would create ${data}`);
  t.equal(kube.cluster.state.objects, undefined);
  t.equal(await run(up, "k8s"), `created ${a}created ${data}`);
  t.equal(await run(up, "k8s"), `unchanged ${a}unchanged ${data}`);
  t.equal(await run(plan, "new.yaml"), `would update ${a}`);
  t.equal(await run(up, "new.yaml"), `updated ${a}`);
  kube.cluster.put({ namespace: "shop" });
  t.throws(
    () => kube.cluster.submit({ kind: "remove_namespace", namespace: "shop" }),
    /has Kubernetes objects/,
  );
  t.equal(await run(down, "k8s"), `removed ${a}kept ${data}`);
  t.equal(await run(down, "k8s", { volumes: true }), `removed ${data}`);
});

t.test("down overrides a StatefulSet's `whenDeleted: Delete`, except with --volumes", async (t) => {
  await using kube = await KubeHarness.start();
  const spec = { persistentVolumeClaimRetentionPolicy: { whenDeleted: "Delete" } };
  const run = connect(t, kube, { db: JSON.stringify(statefulSet("db", { spec })) });
  for (const volumes of [false, true]) {
    await run(up, "db");
    kube.run();
    t.equal(await run(down, "db", { volumes }), "removed StatefulSet shop/db\n");
    kube.run();
    t.equal((await kube.list("PersistentVolumeClaim", "shop")).length, volumes ? 0 : 1);
  }
});

t.test("down refuses to remove the owner of a claim, except with --volumes", async (t) => {
  await using kube = await KubeHarness.start();
  const run = connect(t, kube, { a: config("a") });
  await run(up, "a");
  const { uid } = (await kube.get("ConfigMap", "a", "shop")).metadata;
  const owners = `ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: a, uid: ${uid}}]`;
  await kube.apply(claim.replace("name: data", `name: data, namespace: shop, ${owners}`));
  await t.rejects(run(down, "a"), { code: "conflict", message: /shop\/a owns the claim data/ });
  t.equal(await run(down, "a", { volumes: true }), "removed ConfigMap shop/a\n");
});

t.test("a manifest gives the same objects however it was saved", async (t) => {
  await using kube = await KubeHarness.start();
  const text = `# Ours\n---\n${config("a")}--- # next\n\n---\n${config("b")}`;
  const items = ["a", "b"].map((name) => ({
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { name },
    data: { price: "$5 é" },
  }));
  const variants = {
    crlf: `\ufeff${text.replaceAll("\n", "\r\n")}`,
    indented: text.replaceAll(/^(?=\w)/gm, "  "),
    directive: `%YAML 1.1\n${text}`,
    json: JSON.stringify({ apiVersion: "v1", kind: "List", items }, undefined, "\t"),
  };
  const run = connect(t, kube, { text, ...variants, bom: `\ufeff${config("a")}` });
  await run(up, "text");
  t.equal(await run(up, "bom"), "unchanged ConfigMap shop/a\n");
  for (const name of Object.keys(variants))
    t.equal(await run(up, name), "unchanged ConfigMap shop/a\nunchanged ConfigMap shop/b\n", name);
});

t.test(
  "a bad object is reported with its place, and keeps the others from being applied",
  async (t) => {
    await using kube = await KubeHarness.start();
    const cases = {
      field: [config("b", "dta: {}"), /^field:5: .*dta/],
      syntax: [config("b", "data: a: b"), /^syntax:9: .* needs quotes/],
      custom: [
        "apiVersion: example.com/v1\nkind: Widget\nmetadata: {name: b}",
        /^custom:5: .*no custom resources/,
      ],
      traefik: [
        "apiVersion: traefik.io/v1alpha1\nkind: IngressRoute\nmetadata: {name: b}",
        /^traefik:5: .*Rewrite it as an Ingress or an HTTPRoute/,
      ],
      certificate: [
        "apiVersion: cert-manager.io/v1\nkind: Certificate\nmetadata: {name: b}",
        /^certificate:5: .*Skein obtains a certificate for each host/,
      ],
      elsewhere: [config("b, namespace: blog"), /namespace blog, but shop is selected/],
    } as const;
    const run = connect(
      t,
      kube,
      Object.fromEntries(
        Object.entries(cases).map(([name, [text]]) => [name, `${config("a")}---\n${text}`]),
      ),
    );
    for (const [name, [, message]] of Object.entries(cases))
      await t.rejects(run(up, name), { message });
    await t.rejects(run(up, "field", { removeOrphans: true }), /Leave out --remove-orphans/);
    await t.rejects(kube.get("ConfigMap", "a", "shop"), /404/);
  },
);

t.test("a warning takes the earlier objects of the files into account", async (t) => {
  await using kube = await KubeHarness.start();
  const classless = claim.replace("spec: {", "spec: {storageClassName: fast, ");
  const storageClass =
    "apiVersion: storage.k8s.io/v1\nkind: StorageClass\nmetadata: {name: fast}\nprovisioner: skein/local\n";
  const run = connect(t, kube, {
    classless,
    classed: `${storageClass}---\n${classless.replace("name: data", "name: more")}`,
  });
  t.match(await run(up, "classless"), /^warning: classless:1: .*StorageClass fast does not exist/);
  t.notMatch(await run(up, "classed"), "warning");
});

t.test("up, plan and down refuse a missing separator, and change nothing", async (t) => {
  await using kube = await KubeHarness.start();
  const run = connect(t, kube, {
    b: config("b"),
    k8s: { "all.yaml": config("a") + config("b", "") },
  });
  await run(up, "b");
  for (const command of [up, plan, down])
    await t.rejects(run(command, "k8s"), { code: "usage", message: /^k8s\/all.yaml:5: .*`---`/ });
  t.equal(await run(plan, "b"), "unchanged ConfigMap shop/b\n");
});

t.test("of a repeated key or object, up applies the last and warns", async (t) => {
  await using kube = await KubeHarness.start();
  const run = connect(t, kube, {
    key: config("a", "data: {v: first}\ndata: {v: last}"),
    object: `${config("a")}---\n${config("a, namespace: shop", "data: {v: last}")}`,
  });
  t.match(await run(up, "key"), /^warning: key:5: the key `data` .* line 4.*\ncreated/);
  t.match(
    await run(up, "object"),
    /^warning: object:5: .* at object:1 .*\nunchanged \S+ shop\/a\n$/,
  );
});

t.test("subdirectories with manifests are named unless they are given too", async (t) => {
  await using kube = await KubeHarness.start();
  const run = connect(t, kube, {
    k8s: {
      "a.yaml": config("a"),
      apps: { db: { "b.yaml": config("b") } },
      dashboards: { "load.json": "{}" },
      ".old": { "c.yaml": config("c") },
    },
  });
  for (const command of [plan, up, down])
    t.match(await run(command, "k8s"), /^warning: k8s: .* not read: k8s\/apps\/db\. /);
  t.notMatch(await run(up, "", { file: ["k8s", "./k8s/apps/db/"] }), "warning");
  await t.rejects(run(up, "k8s/apps"), /not read: k8s\/apps\/db\. /);
});

t.test("a kustomization without a kind is refused with the way to build it", async (t) => {
  await using kube = await KubeHarness.start();
  const run = connect(t, kube, { prod: { "kustomization.yaml": "resources: [../base]" } });
  for (const path of ["prod", "prod/kustomization.yaml"])
    await t.rejects(run(up, path), /`kubectl kustomize prod`/);
});
