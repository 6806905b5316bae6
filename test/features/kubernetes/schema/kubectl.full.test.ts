// What real kubectl makes of the OpenAPI documents.

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import t from "tap";
import { findKubeTool } from "../../../e2e/kubernetes/tools.ts";
import { samples, withValue } from "../conformance/variants.ts";
import { type Document, KubeHarness } from "../harness.ts";

const program = findKubeTool("kubectl") ?? "";
const options = { skip: !program && "needs kubectl", timeout: 120_000 };
t.setTimeout(options.timeout);

t.test(
  "kubectl explains types, merges lists by key, and moves to server-side apply",
  options,
  async (t) => {
    await using harness = await KubeHarness.start();
    const env = { HOME: t.testdir() };
    async function kubectl(line: string, input?: object): Promise<string> {
      const running = promisify(execFile)(program, ["--server", harness.url, ...line.split(" ")], {
        env,
      });
      running.child.stdin?.end(JSON.stringify(input));
      const { stdout, stderr } = await running;
      t.equal(stderr, "", line);
      return stdout;
    }
    const withVariables = (...names: string[]) =>
      withValue(
        { ...samples[0], metadata: { name: "web" } },
        "spec.template.spec.containers.0.env".split("."),
        names.map((name) => ({ name })),
      );
    const readVariables = async () =>
      (await harness.get("Deployment", "web")).spec.template.spec.containers[0].env
        .map(({ name }: Document) => name)
        .sort();

    t.match(
      await kubectl("explain deployment.spec.template.spec.containers"),
      /ports\s+<\[\]ContainerPort>/,
    );
    await kubectl("apply -f -", withVariables("A", "B"));
    await kubectl("set env deployment/web OTHER=1");
    await kubectl("apply -f -", withVariables("A", "C"));
    t.strictSame(await readVariables(), ["A", "C", "OTHER"]);
    await kubectl(
      "apply --server-side -f -",
      withValue(withVariables("C"), ["spec", "replicas"], 5),
    );
    t.strictSame(await readVariables(), ["C", "OTHER"]);
    await t.rejects(
      kubectl("apply -f -", { ...withVariables("C"), spek: {} }),
      /unknown field "spek"/,
    );

    const listOf = (item: object) => ({ apiVersion: "v1", kind: "List", items: [item] });
    await kubectl("apply -f -", listOf(withVariables("C", "D")));
    await t.rejects(
      kubectl("apply -f -", listOf({ ...withVariables("C"), spek: {} })),
      /unknown field "spek"/,
    );

    await kubectl("create deployment by-protobuf --image=web --replicas=0");
    t.equal((await harness.get("Deployment", "by-protobuf")).spec.replicas, 0);

    await harness.apply({
      apiVersion: "gateway.networking.k8s.io/v1",
      kind: "Gateway",
      metadata: { name: "public" },
      spec: { gatewayClassName: "skein", listeners: [{ name: "web", port: 80, protocol: "HTTP" }] },
    });
    for (const port of [80, 81]) {
      const spec = {
        parentRefs: [{ name: "public" }],
        rules: [{ backendRefs: [{ name: "web", port }] }],
      };
      await kubectl("apply -f -", {
        apiVersion: "gateway.networking.k8s.io/v1",
        kind: "HTTPRoute",
        metadata: { name: "web", labels: { port: `${port}` } },
        spec,
      });
      t.equal((await harness.get("HTTPRoute", "web")).spec.rules[0].backendRefs[0].port, port);
    }
  },
);
