import { randomBytes } from "node:crypto";
import { buffer } from "node:stream/consumers";
import { inflateRawSync } from "node:zlib";
import t from "tap";
import { secretObjectKey } from "../../../../src/model/state/keys/sealed-name.ts";
import { signPodToken } from "../../../../src/node/pki/pod-tokens.ts";
import { signerOf } from "../../secrets/value-set-nodes.ts";
import { type Document, KubeHarness } from "../harness.ts";
import { patch, pod, rows } from "../workloads/manifests.ts";
import { binding, configMap, object, options, runPod, secret, storedSecret } from "./manifests.ts";

const usesDb = { envFrom: [{ secretRef: { name: "db" } }] };

t.test("a ConfigMap returns text, bytes and annotations, but not to a viewer", async (t) => {
  await using api = await KubeHarness.start();
  const content = { data: { a: "\ufeffü", constructor: "" }, binaryData: { b: "/wA=" } };
  const map = await api.apply(
    object("ConfigMap", "c", { ...content, metadata: { name: "c", annotations: { n: "1" } } }),
  );
  const { data, binaryData, metadata } = await api.get("ConfigMap", "c");
  t.strictSame([{ data, binaryData }, metadata.annotations], [content, { n: "1" }]);
  t.strictSame(await rows(api, "ConfigMap", 0, 1), ["c 3", "kube-root-ca.crt 1"]);
  const { body } = await api.request("GET", api.pathOf(map), {
    token: api.createToken({ role: "viewer" }),
  });
  t.strictSame(Object.keys(body).sort(), ["apiVersion", "kind", "metadata"]);
});

t.test(
  "a Secret is sealed with its annotations, and keeps its record while they stay",
  async (t) => {
    await using api = await KubeHarness.start();
    const db = {
      ...secret("db", { password: "hunter2" }),
      metadata: { name: "db", annotations: { copy: "hunter2" } },
    };
    await api.apply(db);
    const { body, record, version } = storedSecret(api, "db");
    t.notMatch(
      `${inflateRawSync(Buffer.from(body, "base64"))}${atob(`${record.content}`)}`,
      /hunter2|aHVudGVy/,
    );
    await api.apply(db);
    t.equal(storedSecret(api, "db").version, version);
    t.strictSame((await patch(api, db, { metadata: { labels: { a: "b" } } })).body.data, {
      password: btoa("hunter2"),
    });
    t.strictSame(storedSecret(api, "db").record, record);
    const count = async (type: string) =>
      (await api.request("GET", `/api/v1/secrets?fieldSelector=type=${type}`)).body.items.length;
    t.strictSame([await count("Opaque"), await count("other")], [1, 0]);
  },
);

t.test("a large Secret is an encrypted blob on the voters, except in a dry run", async (t) => {
  await using api = await KubeHarness.start();
  api.url = await api.startOtherNode({ valueSets: (await api.valueSetNode("n2")).sets });
  const { store, sets } = await api.valueSetNode();
  const bytes = randomBytes(2 ** 20);
  const large = object("Secret", "large", { data: { a: bytes.toString("base64") } });
  t.equal((await api.tryApply(large, { query: "dryRun=All" })).status, 201);
  t.strictSame([...store.digests()], []);
  await api.apply(large);
  const [digest = ""] = store.digests();
  t.notOk((await buffer(store.read(digest))).includes(bytes.subarray(0, 32)));
  t.ok(
    bytes.equals((await sets.open(storedSecret(api, "large"), options)).get("a") ?? Buffer.of()),
  );
});

t.test("invalid content is refused with its path, and is never quoted", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply({ ...secret("fixed", { a: "1" }), immutable: true });
  for (const [manifest, fields] of [
    [secret("s", { "../a": "hunter2" }), "data[../a]"],
    [secret("s", { a: "hunter2".padEnd(2 ** 20 + 1) }), "data"],
    [{ ...secret("s", { "tls.key": "hunter2" }), type: "kubernetes.io/tls" }, "data[tls.crt]"],
    [
      { ...secret("s", { ".dockercfg": "hunter2" }), type: "kubernetes.io/dockercfg" },
      "data[.dockercfg]",
    ],
    [{ ...secret("fixed", { a: "hunter2" }), type: "other" }, "type,immutable,data"],
    [{ ...configMap("c", { a: "" }), binaryData: { a: "" } }, "data[a]"],
  ]) {
    const { body } = await api.tryApply(manifest);
    t.equal(body.details.causes.map(({ field }: Document) => field).join(), fields);
    t.notMatch(body.message, /hunter2|aHVudGVy/);
  }
});

t.test(
  "a non-voter opens a Secret only for its pods, or for a client that a voter accepts",
  async (t) => {
    await using api = await KubeHarness.start();
    const task = await runPod(
      api,
      secret("db", { a: "1" }),
      secret("other", { a: "2" }),
      pod(usesDb, { nodeName: "n2" }),
    );
    const [n2, n3] = [await api.valueSetNode("n2"), await api.valueSetNode("n3")];
    const [db, other] = [storedSecret(api, "db"), storedSecret(api, "other")];
    await t.resolves(n2.sets.open(db, options));
    await t.rejects(n2.sets.open(other, options), /No task on n2/);
    await t.rejects(n3.sets.open(db, options), /No task on n3/);

    const read = (proof?: string, node = n2) => node.sets.read(other, { ...options, proof });
    const valid = api.createToken({ role: "deploy", namespaces: ["default"] });
    const ofPod = (node: string) =>
      signPodToken(signerOf(node), task.id, { namespace: "default", name: "default" });
    await t.resolves(read(valid));
    await t.rejects(
      read(),
      /Use a voter: n1/,
      "the local socket has no proof, and no key was kept",
    );
    for (const proof of [
      `${valid}x`,
      "",
      api.createToken({ role: "viewer" }),
      api.createToken({ role: "deploy", namespaces: ["shop"] }),
      ofPod("n2"),
    ])
      await t.rejects(read(proof), /may not read it/);
    await api.apply(binding("RoleBinding", "ClusterRole", "edit"));
    await t.resolves(read(ofPod("n2")));
    for (const signer of ["n2", "n3"]) await t.rejects(read(ofPod(signer), n3), /may not read it/);
  },
);

t.test("a native secret cannot be read back, under its own name or that of a Secret", async (t) => {
  await using api = await KubeHarness.start();
  const [voter, { keys }] = [await api.valueSetNode(), await api.valueSetNode("n2")];
  const value = { kind: "secret", name: "default/db" } as const;
  const envelope = keys.seal(value, Buffer.from("native"));
  api.cluster.submit({
    kind: "put_value",
    value,
    version: 1,
    body: { kind: "sealed", ...envelope },
    nowMs: 0,
  });
  await api.apply(secret("db", { a: "1" }));
  const client = { ...options, proof: api.createToken({ role: "admin" }) };
  const alias = secretObjectKey(storedSecret(api, "db"));
  await t.rejects(keys.openForClient(value, envelope, client), /may not read it/);
  await t.rejects(keys.openForClient(alias, envelope, client), /no longer stored/);
  await t.rejects(voter.keys.openForClient(alias, envelope, client), /Cannot decrypt/);
});

t.test("a deploy token cannot create, change or delete what a privileged pod reads", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(pod({ ...usesDb, securityContext: { privileged: true } }));
  const token = api.createToken({ role: "deploy" });
  const put = async (name: string) =>
    (await api.tryApply(secret(name, { a: "2" }), { token })).status;
  t.strictSame([await put("db"), await put("other")], [403, 201]);
  const path = api.pathOf(await api.apply(secret("db", { a: "1" })));
  t.strictSame(
    [await put("db"), (await api.request("DELETE", path, { token })).status],
    [403, 403],
  );
});
