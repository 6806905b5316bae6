import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { request } from "../../../scripts/demo/cluster.ts";
import type { TaskView } from "../../../src/api/contract/index.ts";
import { docker } from "../../agent/runtime/docker-fixture.ts";
import { matchWhole } from "../../match-whole.ts";
import { shortDirectory } from "../directory.ts";
import { buildImage } from "../images/build.ts";
import { OneNode, whyNoNode } from "../one-node.ts";

const address = "127.0.174.1";
const base = "skein-test/qemu:1";
const skip = process.arch === "x64" ? await whyNoNode() : "the example's guest is for x86-64";

t.test(
  "the example's guest boots, serves its port, logs its console and shuts down cleanly",
  { skip, timeout: 600_000 },
  async (t) => {
    const directory = shortDirectory(t);
    const project = join(directory, "example");
    cpSync(new URL("../../../examples/virtual-machine", import.meta.url), project, {
      recursive: true,
    });
    // Without a registry, a test image stands in for the lines that install Debian's packages.
    buildImage(base, directory);
    const [, install = "", ...rest] = readFileSync(join(project, "Dockerfile"), "utf8").split("\n");
    const packages = await docker("inspect", "--format={{.Config.Labels.packages}}", base);
    t.equal(install.split("--no-install-recommends ")[1], packages.trim());
    writeFileSync(join(project, "Dockerfile"), [`FROM ${base}`, ...rest].join("\n"));

    await using one = await OneNode.start(directory, address);
    const { node } = one;
    const file = ["-f", join(project, "compose.yaml")];
    await using cleanup = new AsyncDisposableStack();
    cleanup.defer(async () => void (await node.skein("down", "-v", ...file)));
    const skein = async (...args: readonly string[]) => {
      const { status, stdout, stderr } = await node.skein(...args);
      if (status !== 0) throw new Error(`skein ${args.join(" ")}: ${stdout}${stderr}`);
      return stdout;
    };
    const page = () => request({ host: address, port: 8090 });

    await skein("up", ...file);
    matchWhole(t, await node.json<TaskView[]>("ps"), [{ health: /^healthy$/, restarts: 0 }]);
    t.equal(await page(), "guest booted");
    t.match(await skein("logs", "vm"), /Linux version .*Debian.*guest booted/s);

    await skein("restart", "vm");
    t.equal(await page(), "guest booted\nguest shut down\nguest booted");
    const output = await skein("logs", "vm");
    t.match(output, /EXT4-fs \(vda\): mounted/);
    t.notMatch(output, /EXT4-fs \(vda\): recovery/, "the file system was clean");
    t.match(await skein("config", ...file, "-f", join(project, "compose.kvm.yaml")), "/dev/kvm");
  },
);
