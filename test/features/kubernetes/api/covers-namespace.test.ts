import t from "tap";
import { coversNamespace } from "../../../../src/features/kubernetes/api/covers-namespace.ts";
import { escapeName } from "../../../../src/features/kubernetes/object.ts";
import { applyAll, clusterOf, serviceSpec } from "../../../builders.ts";
import { KubeHarness } from "../harness.ts";

const specs = [serviceSpec({ namespace: "pr_1" })];
const state = applyAll([{ kind: "put_services", specs, nowMs: 0 }], clusterOf("n1"));
const covers = (namespaces: string[], name: string) =>
  coversNamespace({ role: "deploy", namespaces }, name, state);

t.test("a limited grant covers a namespace that does not exist only if it names it", async (t) => {
  t.ok(covers(["blog"], "blog"));
  t.notOk(covers(["blog"], "shop"));
  t.ok(covers(["pr-*"], "pr-2"));
  t.notOk(covers(["pr-*"], "production"));
});

t.test("a project with an escaped name is covered by its own name, not by a prefix", async (t) => {
  t.ok(covers(["pr_1"], escapeName("pr_1")));
  t.notOk(covers(["pr-*"], escapeName("pr_1")));
});

t.test("the API refuses a limited token a list in a namespace that does not exist", async (t) => {
  await using kube = await KubeHarness.start();
  const token = kube.createToken({ role: "deploy", namespaces: ["pr-*"] });
  const list = (namespace: string) =>
    kube.request("GET", `/api/v1/namespaces/${namespace}/configmaps`, { token });
  t.equal((await list("pr-2")).status, 200);
  t.equal((await list("production")).status, 403);
});
