import t from "tap";
import { type Document, KubeHarness } from "../harness.ts";
import { workload } from "../workloads/manifests.ts";
import { account, accounts, openWatch } from "./watch-client.ts";

const summary = ({ type, object }: Document) => `${type} ${object.metadata.name}`;

t.test(
  "a watch resumes after a list, and follows objects into and out of its selector",
  async (t) => {
    await using kube = await KubeHarness.start();
    const { resourceVersion } = (await kube.request("GET", accounts)).body.metadata;
    await kube.apply(account("a", { labels: { tier: "web" } }), account("b"));
    const next = await openWatch(
      kube,
      `${accounts}?labelSelector=tier=web&resourceVersion=${resourceVersion}`,
    );
    await kube.apply(
      account("b", { labels: { tier: "web" } }),
      account("a"),
      account("b", { labels: { tier: "web", x: "y" } }),
    );
    await kube.delete("ServiceAccount", "b");
    const events = [await next(), await next(), await next(), await next(), await next()];
    t.strictSame(events.map(summary), [
      "ADDED a",
      "ADDED b",
      "DELETED a",
      "MODIFIED b",
      "DELETED b",
    ]);
    const versions = events.map(({ object }) => BigInt(object.metadata.resourceVersion));
    t.ok(versions.every((each, i) => each > (versions[i - 1] ?? BigInt(resourceVersion))));
  },
);

t.test("a watch-list sends the objects, then the bookmark that Helm waits for", async (t) => {
  await using kube = await KubeHarness.start();
  const next = await openWatch(
    kube,
    `${accounts}?sendInitialEvents=true&resourceVersionMatch=NotOlderThan`,
  );
  t.equal(summary(await next()), "ADDED default");
  t.has(await next(), {
    type: "BOOKMARK",
    object: { metadata: { annotations: { "k8s.io/initial-events-end": "true" } } },
  });
});

t.test("a version of another node expires a watch, but is valid as a precondition", async (t) => {
  await using kube = await KubeHarness.start();
  const other = (await kube.startOtherNode()) + accounts;
  const read = await kube.apply(account("a"));
  const next = await openWatch(kube, `${other}?resourceVersion=${read.metadata.resourceVersion}`);
  t.has(await next(), { type: "ERROR", object: { code: 410, reason: "Expired" } });
  t.equal(await next(), undefined);
  const body = { ...read, automountServiceAccountToken: false };
  t.equal((await kube.request("PUT", `${other}/a`, { body })).status, 200);
  t.equal(
    (await kube.request("PUT", `${accounts}/a`, { body })).status,
    409,
    "until the object changes",
  );
});

t.test("an object that was replaced between two reads is deleted and added", async (t) => {
  await using kube = await KubeHarness.start();
  const other = (await kube.startOtherNode()) + accounts;
  const { metadata } = await kube.apply(account("a"));
  await kube.request("DELETE", `${other}/a`);
  await kube.request("POST", other, { body: account("a") });
  const next = await openWatch(kube, `${accounts}?resourceVersion=${metadata.resourceVersion}`);
  t.strictSame([await next(), await next()].map(summary), ["DELETED a", "ADDED a"]);
});

t.test("revoking a token ends its watch", async (t) => {
  await using kube = await KubeHarness.start();
  const token = kube.createToken({ role: "viewer" });
  const next = await openWatch(kube, accounts, { token });
  t.equal(summary(await next()), "ADDED default");
  kube.cluster.submit({ kind: "revoke_token", tokenId: token.split(".")[0] ?? "" });
  await kube.apply(account("later"));
  t.equal(await next(), undefined);
  t.has((await kube.request("GET", accounts, { token })).body, { kind: "Status", code: 401 });
});

t.test("every kind keeps its cache between reads, so that its watches do not expire", async (t) => {
  await using kube = await KubeHarness.start();
  for (const { kind } of kube.resources)
    t.strictSame((await kube.get(kind, "")).metadata, (await kube.get(kind, "")).metadata, kind);
});

t.test("reading one object neither hides nor loses a change in another's status", async (t) => {
  await using kube = await KubeHarness.start();
  await kube.apply(...["a", "b"].map((name) => workload("Deployment", {}, { name })));
  kube.run();
  const { metadata, status } = await kube.get("Deployment", "a");
  t.equal(status.readyReplicas, 1);
  const next = await openWatch(
    kube,
    `/apis/apps/v1/deployments?resourceVersion=${metadata.resourceVersion}`,
  );
  t.has((await next()).object, { metadata: { name: "b" }, status: { readyReplicas: 1 } });
});
