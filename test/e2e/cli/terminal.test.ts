import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { capture, DemoNode, skein } from "../../../scripts/demo/cluster.ts";
import { makeDirectories } from "../../../scripts/demo/image.ts";
import { shortDirectory } from "../directory.ts";
import { startCluster } from "../process-cluster.ts";

t.test("on a terminal, exec works with the process runtime, which has no TTY", async (t) => {
  const directory = shortDirectory(t);
  const node = new DemoNode({ name: "n1", address: "127.0.203.1", directory, runtime: "process" });
  t.teardown(() => node.remove());
  await startCluster([node]);
  const [image] = makeDirectories(directory);
  const web = { image, expose: [8080], deploy: { update_config: { monitor: "0s" } } };
  const file = join(directory, "compose.yaml");
  writeFileSync(file, JSON.stringify({ name: "shop", services: { web } }));
  t.match(await node.skein("up", "-f", file), { status: 0 });
  const terminal = join(import.meta.dirname, "../in-terminal.py");
  const exec = (...args: readonly string[]) =>
    capture("python3", [terminal, "[]", skein, "--host", node.socketPath, "exec", ...args]);

  t.match(await exec("web", "echo", "hello"), { status: 0, stdout: /^hello/ });
  t.match(await exec("-t", "web", "ls"), { status: 125, stdout: /Omit -t/ });
  await node.skein("down", "-f", file);

  await t.test("registry login prompts if Docker has no login", async (t) => {
    const replies = JSON.stringify([
      { after: "User name", keys: "ann\n" },
      { after: "Password", keys: "hush\n" },
    ]);
    const login = [skein, "--host", node.socketPath, "registry", "login", "127.0.203.1:5000"];
    const outcome = await capture("python3", [terminal, replies, ...login]);
    t.match(outcome, { status: 0, stdout: "is stored for all namespaces" });
    t.notMatch(outcome.stdout, "hush");
  });
});
