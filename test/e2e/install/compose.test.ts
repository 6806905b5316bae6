import { type SpawnSyncReturns, spawnSync } from "node:child_process";
import { join } from "node:path";
import t from "tap";
import type { NodeView, TaskView } from "../../../src/api/contract/index.ts";
import { until } from "../../until.ts";

/** Runs docker-compose.yml as a user would: three daemons in containers with one shared engine. */

const root = join(import.meta.dirname, "../../..");
const project = "skein-compose-test";

function run(command: string, ...args: readonly string[]): SpawnSyncReturns<string> {
  return spawnSync(command, args, { cwd: root, encoding: "utf8", maxBuffer: 2 ** 24 });
}

function mustRun(command: string, ...args: readonly string[]): string {
  const { status, stdout, stderr } = run(command, ...args);
  if (status !== 0) throw new Error(`${command} ${args.join(" ")}: ${status}\n${stdout}${stderr}`);
  return stdout;
}

/** `docker compose` if available, else the older `docker-compose`. */
const composeCommand: readonly [string, ...string[]] | undefined =
  run("docker", "compose", "version").status === 0
    ? ["docker", "compose"]
    : run("docker-compose", "version").status === 0
      ? ["docker-compose"]
      : undefined;

function whySkipped(): string | false {
  if (run("docker", "version").status !== 0) return "no container engine is available";
  if (composeCommand === undefined) return "neither docker compose nor docker-compose is installed";
  return false;
}

function compose(...args: readonly string[]): string {
  const [command, ...first] = composeCommand ?? ["docker-compose"];
  return mustRun(command, ...first, "-p", project, ...args);
}

const skein = (node: string, ...args: readonly string[]) =>
  compose("exec", "-T", node, "skein", ...args);
const nodes = (from: string) => JSON.parse(skein(from, "node", "ls", "--json")) as NodeView[];
const tasks = (from: string) => JSON.parse(skein(from, "ps", "--json")) as TaskView[];
/** Returns the ids of the containers with a node's label. */
const containersOf = (nodeId: string): readonly string[] =>
  mustRun("docker", "ps", "-q", "--no-trunc", "--filter", `label=skein.node=${nodeId}`)
    .split("\n")
    .filter((line) => line !== "")
    .sort();

/** Retries a check that throws, as the CLI does while its daemon starts. */
async function untilHolds(what: string, test: () => boolean): Promise<void> {
  let failure = "";
  const probe = () => {
    try {
      return test();
    } catch (error) {
      failure = `the last failure: ${error}\n`;
      return false;
    }
  };
  await until(what, probe, { pollMs: 200, describe: () => failure + compose("logs", "--tail=30") });
}

t.test(
  "docker-compose.yml makes a cluster",
  { skip: whySkipped(), timeout: 480_000 },
  async (t) => {
    mustRun("deploy/build-image", "--base", "local");
    t.teardown(() => {
      run(
        "sh",
        "-c",
        "docker ps -aq --filter label=skein.service=hello/web | xargs -r docker rm -f",
      );
      compose("down", "-v");
    });
    compose("up", "-d");

    await t.test("three daemons form one cluster, and each sees all nodes", async (t) => {
      await untilHolds("three nodes ready", () =>
        ["n1", "n2", "n3"].every(
          (from) => nodes(from).filter(({ status }) => status === "ready").length === 3,
        ),
      );
      t.strictSame(
        nodes("n2")
          .map(({ name }) => name)
          .sort(),
        ["n1", "n2", "n3"],
      );
      t.equal(nodes("n3").filter(({ role }) => role === "leader").length, 1);
    });

    await t.test(
      "a service runs through the shared engine, and every node serves it",
      async (t) => {
        skein("n2", "up", "-f", "/opt/skein/deploy/hello.yaml");
        t.strictSame(
          tasks("n3")
            .map(({ node, status }) => `${node} ${status}`)
            .sort(),
          ["n1 running", "n2 running", "n3 running"],
        );
        for (const port of [18_081, 18_082, 18_083]) {
          const response = await fetch(`http://127.0.0.1:${port}/`);
          t.match(await response.text(), /^hello from /);
        }
      },
    );

    await t.test("a daemon touches only containers with its own label", async (t) => {
      const byName = new Map(nodes("n1").map(({ name, id }) => [name, id]));
      const of = (name: string) => containersOf(byName.get(name) ?? "");
      const foreign = mustRun(
        "docker",
        "run",
        "-d",
        "--entrypoint",
        "/opt/skein/deploy/hello",
        "skein:local",
      ).trim();
      t.teardown(() => run("docker", "rm", "-f", foreign));
      const before = { n1: of("n1"), n2: of("n2"), n3: of("n3") };
      t.strictSame([before.n1.length, before.n2.length, before.n3.length], [1, 1, 1]);

      compose("kill", "n3");
      await untilHolds("n3 failed, its task elsewhere", () => {
        const here = tasks("n1").filter(
          ({ node, status }) => node !== "n3" && status === "running",
        );
        return here.length === 3;
      });
      t.strictSame(of("n3"), before.n3, "other daemons do not remove a dead daemon's containers");

      compose("start", "n3");
      await untilHolds("n3 back, exactly three run", () => {
        const running = [...of("n1"), ...of("n2"), ...of("n3")];
        return running.length === 3 && nodes("n1").every(({ status }) => status === "ready");
      });
      t.match(mustRun("docker", "inspect", "-f", "{{.State.Running}}", foreign), /true/);
    });

    await t.test("down removes the service's containers, and no others", (t) => {
      skein("n1", "down", "-f", "/opt/skein/deploy/hello.yaml");
      t.equal(mustRun("docker", "ps", "-aq", "--filter", "label=skein.service=hello/web"), "");
      t.equal(compose("ps", "-q").trim().split("\n").length, 3);
      t.end();
    });
  },
);
