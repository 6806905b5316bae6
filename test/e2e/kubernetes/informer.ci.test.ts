// The official JavaScript client against real daemons.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { CoreV1Api, KubeConfig, makeInformer } from "@kubernetes/client-node";
import t from "tap";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import { root } from "../../../scripts/run.ts";
import { until } from "../../until.ts";
import { clusterDirectory, startCluster } from "../process-cluster.ts";

t.setTimeout(300_000);

/** Runs the sources, and logs each file of the Kubernetes feature as it is loaded. */
const tracer = `
  import { registerHooks } from "node:module";
  registerHooks({
    load(url, context, next) {
      if (url.includes("/features/kubernetes/")) console.error("loaded " + url.split("/").at(-1));
      return next(url, context);
    },
  });
`;
const traced = [
  process.execPath,
  `--import=data:text/javascript,${encodeURIComponent(tracer)}`,
  join(root, "src/main.mjs"),
];

t.test("the Kubernetes API on three daemons", { timeout: 300_000 }, async (t) => {
  const directory = clusterDirectory(t);
  const createNode = (n: number, more = {}) =>
    new DemoNode({
      name: `n${n}`,
      address: `127.0.232.${n}`,
      directory,
      runtime: "process",
      ...more,
    });
  const [first, second, third] = [createNode(1), createNode(2), createNode(3, { program: traced })];
  await startCluster([first, second, third]);
  const { stdout } = await first.skein("kubeconfig");
  const connect = ({ name }: DemoNode, user = name) => {
    const config = new KubeConfig();
    config.loadFromString(stdout);
    config.addContext({ name, cluster: `skein-${name}`, user: `skein-${user}` });
    config.setCurrentContext(name);
    return { config, api: config.makeApiClient(CoreV1Api) };
  };
  const namespace = "default";
  const { api: writer } = connect(first);
  const put = (name: string, value: string) => ({
    namespace,
    name,
    body: { metadata: { name, labels: { test: "" } }, data: { value } },
  });

  // This comes before the first object, because a leader that has objects loads the feature too,
  // and any of the three daemons can become the leader.
  await t.test(
    "a daemon loads the feature only with its first authenticated request",
    async (t) => {
      const loaded = () =>
        readFileSync(`${third.dataDirectory}.log`, "utf8").match(/(?<=^loaded ).*/gm) ?? [""];
      await t.rejects(
        connect(third, first.name).api.listNamespace(),
        { code: 401 },
        "a proof is for one node",
      );
      t.strictSame(loaded(), ["start-kubernetes.ts"]);
      await connect(third).api.listNamespace();
      await t.resolves(until("the API is loaded", async () => loaded().includes("create-api.ts")));
    },
  );

  await t.test(
    "an informer converges through a restart of its daemon",
    { timeout: 200_000 },
    async (t) => {
      const { config, api } = connect(second);
      const list = () => api.listNamespacedConfigMap({ namespace, labelSelector: "test" });
      const informer = makeInformer(config, "/api/v1/namespaces/default/configmaps", list, "test");
      // The library leaves it to its user to start again.
      let hasFailed = false;
      informer.on("error", () => {
        hasFailed = true;
      });
      t.teardown(() => informer.stop());
      const untilCached = (expected: string) =>
        until(`the informer has ${expected}`, async () => {
          if (hasFailed) {
            hasFailed = false;
            await informer.start();
          }
          return (
            informer
              .list()
              .map((each) => `${each.metadata?.name}=${each.data?.["value"]}`)
              .sort()
              .join(" ") === expected
          );
        });
      await writer.createNamespacedConfigMap(put("a", "1"));
      await informer.start();
      await writer.createNamespacedConfigMap(put("b", "1"));
      await untilCached("a=1 b=1");

      await second.stop("SIGKILL");
      await writer.deleteNamespacedConfigMap({ namespace, name: "a" });
      await writer.replaceNamespacedConfigMap(put("b", "2"));
      await writer.createNamespacedConfigMap(put("c", "1"));
      await second.start(undefined);
      await t.resolves(untilCached("b=2 c=1"), "it catches up");
      await writer.replaceNamespacedConfigMap(put("c", "2"));
      await t.resolves(untilCached("b=2 c=2"), "and follows again");
    },
  );
});
