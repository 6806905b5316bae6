// Counts the work of one small deploy. Users wait for each step, so a new one needs a good reason.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { capture, DemoNode } from "../../../scripts/demo/cluster.ts";
import { selectedEngine } from "../../../scripts/engines/engines.ts";
import { buildPackage } from "../../../scripts/package.ts";
import { engineSocketPath } from "../../../src/agent/runtime/io/docker/engine-socket.ts";
import type { RouteResponse, TaskView } from "../../../src/api/contract/index.ts";
import { testImage } from "../../agent/runtime/docker-fixture.ts";
import { until } from "../../until.ts";
import { shortDirectory } from "../directory.ts";
import { type Exchange, startLoggingRelay } from "../logging-relay.ts";
import { shell, whyNoNode } from "../one-node.ts";
import { startCluster } from "../process-cluster.ts";

const maxLoadedFiles = 45;
const inspectImage = "images/ID/json";

/** A Node option that appends the URL of each loaded file and each request to `path`. */
function traceLoadsTo(path: string): string {
  const script = `
    import { subscribe } from "node:diagnostics_channel";
    import { appendFileSync } from "node:fs";
    import { registerHooks } from "node:module";
    const trace = (url) => appendFileSync(${JSON.stringify(path)}, url + " ");
    subscribe("http.client.request.created", ({ request }) => trace(request.path));
    registerHooks({ load(url, context, next) {
      if (url.startsWith("file:")) trace(url);
      return next(url, context);
    } });`;
  return `--import=data:text/javascript,${encodeURIComponent(script)}`;
}

/** The calls up to the container's start, without those that depend on a timer. */
function listEngineCalls(exchanges: readonly Exchange[]): string[] {
  const calls = exchanges
    .filter(({ url }) => !url.searchParams.get("filters")?.includes("skein.node"))
    .map(({ url }) => url.pathname.replace(/^\/v[\d.]+\//, "").replace(/\/.+\//, "/ID/"))
    .filter((call) => !["images/json", "info", "_ping"].includes(call));
  return calls.slice(
    calls.findIndex((call) => call !== inspectImage),
    calls.indexOf("containers/ID/start") + 1,
  );
}

t.test(
  "the cost of deploying one replica",
  { skip: await whyNoNode(), timeout: 300_000 },
  async (t) => {
    const directory = shortDirectory(t);
    const skein = process.env["SKEIN_BUNDLED"] ?? (await buildPackage(directory));
    const engineSocket = join(directory, "engine.sock");
    using engine = await startLoggingRelay(
      engineSocket,
      engineSocketPath(process.env["DOCKER_HOST"]),
    );
    const program = ["env", `DOCKER_HOST=unix://${engineSocket}`, skein];
    const node = new DemoNode({
      name: "n1",
      address: "127.0.150.1",
      directory,
      runtime: "docker",
      program,
    });
    await using cleanup = new AsyncDisposableStack();
    cleanup.defer(() => node.remove());
    await startCluster([node]);
    const apiSocket = join(directory, "api.sock");
    using api = await startLoggingRelay(apiSocket, node.socketPath);
    const readLogIndex = async () =>
      (await node.get<RouteResponse<"getNode">>("/v1/nodes/n1"))?.logIndex ?? 0;

    async function deploy(name: string) {
      mkdirSync(join(directory, name));
      const file = join(directory, name, "compose.yaml");
      const loads = join(directory, `${name}.loads`);
      // The end of a release is one more entry, which must not fall into the next deploy.
      const deploy = { update_config: { monitor: "1h" } };
      const web = { image: testImage, stop_grace_period: "1s", deploy, ...shell("sleep 600") };
      writeFileSync(file, JSON.stringify({ name, services: { web } }));
      const indexBefore = await readLogIndex();
      api.exchanges.length = 0;
      engine.exchanges.length = 0;
      cleanup.defer(async () => void (await node.skein("down", "-n", name)));
      const env = { SKEIN_HOST: apiSocket, NODE_OPTIONS: traceLoadsTo(loads) };
      t.has(await capture(skein, ["up", "--no-wait", "-f", file], { env }), { status: 0 });
      await until("the task runs", async () => {
        const tasks = await node.get<TaskView[]>(`/v1/tasks?namespace=${name}`);
        return tasks?.[0]?.status === "running";
      });
      return {
        urls: readFileSync(loads, "utf8").trim().split(" "),
        requests: api.exchanges.map(({ method, url }) => `${method} ${url.pathname}`),
        entries: (await readLogIndex()) - indexBefore,
        engineCalls: listEngineCalls(engine.exchanges),
      };
    }

    // The first deploy also pins the image, and overlaps with the node's start.
    await deploy("first");
    const { urls, requests, entries, engineCalls } = await deploy("shop");
    const files = urls.filter((url) => url.startsWith("file:"));
    t.ok(files.length <= maxLoadedFiles, `the CLI loads ${files.length} files`);
    const zod = files.find((url) => readFileSync(new URL(url), "utf8").includes('"$ZodType"'));
    t.equal(zod, undefined, "no schema is loaded");
    // The checks after the submission run at the same time.
    const ordered = [...requests.slice(0, 3), ...requests.slice(3).sort()];
    t.strictSame(ordered, [
      "GET /v1/status",
      "POST /v1/namespaces/shop/takeover/plan",
      "POST /v1/services",
      "GET /v1/namespaces/shop/blocked-ports",
      "GET /v1/namespaces/shop/nameless",
    ]);
    t.equal(entries, 2, "one Raft entry has the service, and one its task");
    // With anonymous volumes in the engine, the takeover plan also asks which containers use them.
    const volumes = engine.exchanges.find(({ url }) => url.pathname.endsWith("/volumes"));
    const volumeUsers = /"Name":"[0-9a-f]{64}"/.test(volumes?.received ?? "")
      ? ["containers/json"]
      : [];
    // The containerd store lists a digest even for a local build. Only the registry can tell.
    const registryLookups = selectedEngine === "docker-new" ? ["distribution/ID/json"] : [];
    t.strictSame(
      engineCalls.filter((call) => call !== inspectImage).sort(),
      [
        "containers/json",
        "volumes",
        ...volumeUsers,
        ...registryLookups,
        "containers/create",
        "containers/ID/start",
      ].sort(),
    );
    // One inspection pins the image and finds its platforms. One finds it present when the task
    // arrives, and one again just before the start, which may have waited for others. The periodic
    // check of the image's copies can add more, so the fewest of several deploys count.
    const count = (calls: string[]) => calls.filter((call) => call === inspectImage).length;
    let inspections = count(engineCalls);
    for (const name of ["blog", "wiki"])
      inspections = Math.min(inspections, count((await deploy(name)).engineCalls));
    t.equal(inspections, 3, "image inspections");
  },
);
