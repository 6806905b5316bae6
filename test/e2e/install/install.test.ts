import { spawnSync } from "node:child_process";
import { globSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { DemoNode, request } from "../../../scripts/demo/cluster.ts";
import { makeDirectories } from "../../../scripts/demo/image.ts";
import { onHostNetwork } from "../../../scripts/engines/engines.ts";
import { root } from "../../../scripts/run.ts";
import { notLong } from "../../tier.ts";
import { shortDirectory } from "../directory.ts";
import { checkLibrary } from "./library-user.ts";

/** Tests Skein as users install it: bundled, with only the pinned Node. */

const port = 18_095;

function run(cwd: string, command: string, ...args: readonly string[]): string {
  const { status, stdout, stderr } = spawnSync(command, args, { cwd, encoding: "utf8" });
  if (status !== 0) throw new Error(`${command} ${args.join(" ")}: ${stderr}`);
  return stdout.trim();
}

/** Runs a command where it can reach the npm registry. */
function runOnline(cwd: string, ...argv: readonly string[]): string {
  return run(cwd, "env", ...onHostNetwork(), ...argv);
}

/** Deploys, requests and removes a service with an installed program. */
async function smokeTest(
  t: Test,
  program: string,
  meanwhile?: (node: DemoNode) => Promise<unknown>,
): Promise<void> {
  const directory = shortDirectory(t);
  const node = new DemoNode({
    ...{ name: "n1", address: "127.0.98.1", directory, runtime: "process", program: [program] },
  });
  t.teardown(() => node.remove());
  await node.start(undefined);
  const [image] = makeDirectories(directory);
  const web = { image, ports: [`${port}:8080`], deploy: { update_config: { monitor: "0s" } } };
  const file = join(directory, "compose.yaml");
  writeFileSync(file, JSON.stringify({ name: "shop", services: { web } }));
  const up = await node.skein("up", "-f", file);
  t.equal(up.status, 0, up.stderr);
  t.match(await request({ host: node.address, port }), /^version 1/);
  t.match((await node.skein("ps", "-n", "shop")).stdout, /web\.1 +running/);
  await meanwhile?.(node);
  t.equal((await node.skein("down", "-f", file)).status, 0);
}

t.test("the globally installed package deploys and serves a service", async (t) => {
  const directory = shortDirectory(t);
  const packed = runOnline(root, "npm", "pack", "--silent", "--pack-destination", directory);
  const tarball = join(directory, packed.split("\n").at(-1) ?? "");
  runOnline(directory, "npm", "install", "--silent", "-g", "--prefix", directory, tarball);
  const packages = globSync("lib/node_modules/**/package.json", { cwd: directory });
  t.strictSame(packages.toSorted(), [
    `lib/node_modules/skein/node_modules/node-linux-${process.arch}/package.json`,
    "lib/node_modules/skein/package.json",
  ]);
  await smokeTest(t, join(directory, "bin", "skein"), (node) =>
    t.test("a program imports the client from it", (t) => checkLibrary(t, { tarball, node })),
  );
});

const skip = notLong ?? false;
t.test("a package installed from a git URL deploys and serves a service", { skip }, async (t) => {
  const directory = shortDirectory(t);
  run(directory, "git", "clone", "--quiet", "--bare", root, "skein.git");
  const app = join(directory, "app");
  mkdirSync(app);
  writeFileSync(join(app, "package.json"), "{}");
  runOnline(app, "npm", "install", "--silent", `git+file://${join(directory, "skein.git")}`);
  t.strictSame(globSync("node_modules/*", { cwd: app }).toSorted(), [
    ...[`node_modules/node-linux-${process.arch}`, "node_modules/skein"],
  ]);
  await smokeTest(t, join(app, "node_modules", ".bin", "skein"));
});

t.test(
  "a global install from a git URL asks for --install-links, and works",
  { skip },
  async (t) => {
    const directory = shortDirectory(t);
    run(directory, "git", "clone", "--quiet", "--bare", root, "skein.git");
    const install = ["install", "-g", "--prefix", directory, `git+file://${directory}/skein.git`];
    t.throws(
      () => runOnline(directory, "npm", ...install, "--loglevel=error"),
      /Add --install-links/,
    );
    runOnline(directory, "npm", ...install, "--install-links");
    await smokeTest(t, join(directory, "bin", "skein"));
  },
);
