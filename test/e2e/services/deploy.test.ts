import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import { type DeployOptions, deploy } from "../../../src/client/deploy/deploy.ts";
import { waitForRollout } from "../../../src/client/rollout/wait.ts";
import { parseValid } from "../../compose/parse.ts";
import { matchWhole } from "../../match-whole.ts";
import { clusterDirectory } from "../process-cluster.ts";

const entry = new URL("../../../src/main.mjs", import.meta.url).pathname;

function service(script: string, keys: object = {}) {
  const deploy = { update_config: { monitor: "2s" } };
  return { image: "/bin/sh", command: ["-c", script], deploy, ...keys };
}
const healthy = service("exec sleep 600");
const crashing = service("echo pw=hunter2; exit 3");

/** A Node flag that makes the process append the URL of every module it loads to `file`. */
function logModulesTo(file: string): string {
  const script = `
    import { appendFileSync } from "node:fs";
    import { registerHooks } from "node:module";
    registerHooks({ load(url, context, next) {
      appendFileSync(${JSON.stringify(file)}, url + "\\n");
      return next(url, context);
    } });`;
  return `--import=data:text/javascript,${encodeURIComponent(script)}`;
}

t.test("deploying to a real daemon", { timeout: 500_000 }, async (t) => {
  const directory = clusterDirectory(t);
  const modules = join(directory, "modules.txt");
  const settings = { name: "n1", address: "127.0.118.1", directory, runtime: "process" };
  const program = [process.execPath, logModulesTo(modules), entry];
  await new DemoNode({ ...settings, program }).start(undefined);
  // The same node, with a CLI whose modules are not logged.
  const node = new DemoNode(settings);
  const transport = socketTransport(node.socketPath);
  const client = createApiClient(transport);
  const viewer = createApiClient({
    send: (request) => transport.send({ ...request, isAsViewer: true }),
  });
  const { signal } = new AbortController();
  const context = {
    client,
    signal,
    workingDirectory: directory,
    environment: {},
    note: () => undefined,
    now: Date.now,
  };

  function deployProject(project: object, options: Partial<DeployOptions> = {}) {
    const text = JSON.stringify(project);
    const files = { files: [{ name: "c.yaml", text }], environment: {} };
    return deploy(context, parseValid(text), { files, isDryRun: false, ...options });
  }
  function up(name: string, web: object) {
    const file = join(directory, `${name}.yaml`);
    writeFileSync(file, JSON.stringify({ name, services: { web } }));
    return node.skein("up", "-f", file);
  }
  const list = (namespace: string) => client.call("listServices", { query: { namespace }, signal });
  async function reasons(namespace: string) {
    const [{ conditions = [] } = {}] = await list(namespace);
    return Object.fromEntries(conditions.map(({ type, reason }) => [type, reason]));
  }

  await t.test("a program deploys and awaits the rollout without the CLI", async (t) => {
    await deployProject({ name: "lib", services: { web: healthy, old: healthy } });
    const options = { namespace: "lib", isUpdate: true };
    matchWhole(t, await waitForRollout(context, new Set(["web"]), options), [{ updated: 1 }]);

    const project = { name: "lib", services: { web: healthy } };
    const confirmRemoval = () => Promise.reject(new Error("declined"));
    await t.rejects(deployProject(project, { removeOrphans: true, confirmRemoval }), /declined/);
    t.equal((await list("lib")).length, 2);
    await deployProject(project, { removeOrphans: true });
    t.strictSame(
      (await list("lib")).map(({ name }) => name),
      ["web"],
    );
  });

  await t.test("a deploy uploads files and secrets from the given directory", async (t) => {
    writeFileSync(join(directory, "index.html"), "hello");
    writeFileSync(join(directory, "key.txt"), "secret");
    // No replicas: the process runtime cannot mount them.
    const web = {
      ...healthy,
      deploy: { replicas: 0 },
      secrets: ["key"],
      volumes: ["./index.html:/index.html:ro"],
    };
    const project = { name: "files", services: { web }, secrets: { key: { file: "./key.txt" } } };
    const action = async () => (await deployProject(project)).applied.changes[0]?.action;
    t.strictSame([await action(), await action()], ["create", "none"]);
    const blobs = (await list("files"))[0]?.spec.template.mounts[0]?.delivery?.pieces ?? [];
    const digests = blobs.map(({ digest }) => digest);
    t.ok(digests.length > 0);
    t.strictSame(await client.call("missingContent", { body: { digests }, signal }), []);
    writeFileSync(join(directory, "key.txt"), "rotated");
    t.equal(await action(), "update");
  });

  await t.test("up and the conditions agree on a success and on a rollback", async (t) => {
    t.match(await up("shop", healthy), { status: 0 });
    t.strictSame(await reasons("shop"), {
      Available: "AllReplicasReady",
      Progressing: "Complete",
      ReplicaFailure: "NoFailure",
    });
    t.match(await up("shop", crashing), { status: 1, stderr: /rolled back.*exit code 3/s });
    t.match(await reasons("shop"), { Progressing: "RolledBack" });
    t.match(await node.skein("rollout", "status", "shop/web"), { status: 1 });
  });

  await t.test("up and the conditions agree on a crash loop and on a lack of nodes", async (t) => {
    const placement = { constraints: ["node.hostname==other"] };
    const [crashed, unplaced] = await Promise.all([
      up("crash", crashing),
      up("nowhere", { ...healthy, deploy: { placement } }),
    ]);
    t.match(crashed, { status: 1, stderr: /keep exiting.*hunter2/s });
    t.match(await reasons("crash"), { Progressing: "TasksFailing", ReplicaFailure: "CrashLoop" });
    const shown = JSON.stringify(await viewer.call("listServices", { signal }));
    t.match(shown, "CrashLoop");
    t.notMatch(shown, "hunter2");
    t.match(unplaced, { status: 3 });
    t.match(await reasons("nowhere"), {
      Available: "NoReplicasReady",
      Progressing: "Unschedulable",
    });
  });

  await t.test("the daemon has loaded none of the client-side code", async (t) => {
    const urls = readFileSync(modules, "utf8").split("\n");
    t.ok(urls.some((url) => url.includes("/src/features/services/")));
    t.strictSame(
      urls.filter((url) => /\/io\/(deploy|rollout)\//.test(url)),
      [],
    );
  });
});
