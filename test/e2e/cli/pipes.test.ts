import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { DemoNode, skein } from "../../../scripts/demo/cluster.ts";
import { makeDirectories } from "../../../scripts/demo/image.ts";
import { shortDirectory } from "../directory.ts";
import { startCluster } from "../process-cluster.ts";

t.test("a closed pipe changes neither a command's effect nor its exit code", async (t) => {
  const directory = shortDirectory(t);
  const node = new DemoNode({ name: "n1", address: "127.0.231.1", directory, runtime: "process" });
  t.teardown(() => node.remove());
  await startCluster([node]);
  const [image] = makeDirectories(directory);
  const file = join(directory, "compose.yaml");
  const write = (services: object) =>
    writeFileSync(file, JSON.stringify({ name: "shop", services }));
  /** Returns the exit code of `skein … 2>&1 | true`. */
  const runWithClosedPipe = async (...args: readonly string[]) => {
    const child = spawn(skein, ["--host", node.socketPath, ...args], { timeout: 60_000 });
    for (const stream of child.stdio) stream?.destroy();
    return (await once(child, "exit"))[0];
  };
  const listed = async () => (await node.skein("ls")).stdout;

  write({ web: { image, expose: [8080], deploy: { update_config: { monitor: "0s" } } } });
  t.equal(await runWithClosedPipe("up", "-f", file), 0);
  t.match(await listed(), /web .*1\/1/);
  t.equal(await runWithClosedPipe("events", "-f"), 0, "an endless stream ends");
  t.equal(await runWithClosedPipe("exec", "web", "yes"), 141);
  t.equal(await runWithClosedPipe("exec", "web", "sh", "-c", "yes >&2"), 141);
  t.equal(await runWithClosedPipe("debug", "bundle", "-"), 141);

  t.equal(await runWithClosedPipe("stop", "web"), 0);
  t.match((await node.skein("up", "-f", file)).stdout, /^~ shop\/web {2}starting again$/m);
  t.equal(await runWithClosedPipe("down", "-f", file), 0);
  t.notMatch(await listed(), /web/);

  write({ check: { image, entrypoint: ["/bin/false"], restart: "no" } });
  t.equal(await runWithClosedPipe("up", "-f", file), 1, "a failure is still reported");
  await node.skein("down", "-f", file);
});
