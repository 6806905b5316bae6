// Settings are refused if requests would reach the wrong port, path or pod without them.

import assert from "node:assert/strict";
import t from "tap";
import { encodeDocument } from "../../../../src/features/kubernetes/io/body-codec.ts";
import { findObject } from "../../../../src/model/state/objects/stored-object.ts";
import { type Document, KubeHarness } from "../harness.ts";
import { inspectObjects } from "../inspect.ts";
import { ingress, manifest, refusedFields, rule } from "./fixture.ts";

const hashBy = "nginx.ingress.kubernetes.io/upstream-hash-by";
const rewriteTarget = "nginx.ingress.kubernetes.io/rewrite-target";

function gateway(gatewayClassName: string, port: number, labels = {}) {
  const spec = { gatewayClassName, listeners: [{ name: "web", port, protocol: "HTTP" }] };
  return manifest("gateway.networking.k8s.io/v1", "Gateway", "edge", spec, { labels });
}

function site(ingressClassName: string | undefined, annotations: object, path = "/docs") {
  return ingress("web", { ingressClassName, rules: [rule("shop.test", path, "a")] }, annotations);
}

/** Stores `refused` in place of `valid`, as an earlier release would. Returns its problems. */
async function storeUnchecked(kube: KubeHarness, valid: Document, refused: Document) {
  await kube.apply(valid);
  const name = { kind: valid.kind, ...valid.metadata };
  const stored = findObject(kube.cluster.state, name);
  assert(stored !== undefined, "the object is stored");
  const { record, version: basedOn } = stored;
  const object = { ...stored, body: encodeDocument(refused) };
  kube.cluster.submit({ kind: "put_object", object, record, basedOn, nowMs: 0 });
  kube.sync();
  await inspectObjects(kube);
  return findObject(kube.cluster.state, name)?.problems?.join();
}

t.test("a listener is refused if its routes would be served on another port", async (t) => {
  await using kube = await KubeHarness.start();
  const refusal = await kube.tryApply(gateway("skein", 8000));
  t.strictSame(refusedFields(refusal), ["spec.listeners[0].port"]);
  t.match(refusal.body.message, "Write 80");
  t.match(await kube.tryApply(gateway("traefik", 8000)), { status: 201, warnings: /^$/ });
});

t.test("a stored listener keeps its port, with an alert", async (t) => {
  await using kube = await KubeHarness.start();
  t.match(
    await storeUnchecked(kube, gateway("skein", 80), gateway("skein", 9000)),
    "no port of its own, such as 9000",
  );
  t.equal((await kube.tryApply(gateway("skein", 9000, { tier: "edge" }))).status, 200);
});

t.test("an annotation that chooses the path or pod is refused", async (t) => {
  await using kube = await KubeHarness.start();
  for (const [ingressClass, key, value] of [
    ["nginx", hashBy, "$arg_document"],
    ["haproxy", "haproxy.org/path-rewrite", "/public/\\1"],
    ["kong", "konghq.com/strip-path", "true"],
    [undefined, "nginx.org/rewrites", "serviceName=a rewrite=/public"],
  ] as const) {
    const refusal = await kube.tryApply(site(ingressClass, { [key]: value }));
    t.strictSame(refusedFields(refusal), [`metadata.annotations[${key}]`], key);
  }
});

t.test("such an annotation is accepted where it would change nothing", async (t) => {
  await using kube = await KubeHarness.start();
  const strip = { "konghq.com/strip-path": "true" };
  for (const [name, object] of Object.entries({
    "another controller's class": site("nginx", strip),
    "no prefix to strip": site("kong", strip, "/"),
    "the same path": site(undefined, { "haproxy.org/path-rewrite": "/" }, "/"),
    "turned off": site("kong", { "konghq.com/strip-path": "false" }),
    "beside a rewrite that works": site(undefined, { ...strip, [rewriteTarget]: "/" }),
  }))
    t.strictSame(refusedFields(await kube.tryApply(object)), [], name);
});

t.test("a stored annotation stays, with an alert", async (t) => {
  await using kube = await KubeHarness.start();
  t.match(
    await storeUnchecked(kube, site("nginx", {}), site("nginx", { [hashBy]: "$uri" })),
    hashBy,
  );
  t.equal((await kube.tryApply(site("nginx", { [hashBy]: "$uri" }, "/wiki"))).status, 200);
});
