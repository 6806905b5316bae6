import assert from "node:assert";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import type { TaskView } from "../../../src/api/contract/index.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { shortTimeouts } from "../one-node.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

const socketPath = "/var/lib/skein/data/skein.sock";
const path = "/var/lib/skein/files";

t.test(
  "lost data on two nodes",
  { skip: testHostsUnavailable() ?? false, timeout: 600_000 },
  async (t) => {
    await using hosts = await TestHosts.start(2);
    const watch = new ClusterObserver(t, hosts, [1, 2], { socketPath });
    const flags = ["--data-dir=/var/lib/skein/data", "--runtime=docker"];
    const skein = async (...args: readonly string[]) => {
      const { status, stdout, stderr } = await watch.skein(1, ...args);
      if (status !== 0) throw new Error(`exit ${status}: ${stderr}`);
      return stdout;
    };
    const until = (what: string, test: () => Promise<boolean>) => watch.until(what, 90_000, test);
    const runningOn = async (service: string) => {
      const tasks: TaskView[] = JSON.parse(await skein("ps", service, "--json"));
      return tasks.find(({ status }) => status === "running")?.node;
    };
    const filesOf = async (service: string, node: string) => {
      await until(`${service} runs on ${node}`, async () => (await runningOn(service)) === node);
      return (await skein("exec", service, "sh", "-c", "ls /data")).trim();
    };
    const alerts = (...texts: readonly string[]) =>
      until(`status says ${texts}`, async () => {
        const { stdout } = await watch.skein(1, "status");
        return texts.every((text) => stdout.includes(text));
      });
    const onM2 = (line: string) => assert.equal(hosts.exec(2, ["sh", "-ec", line]).status, 0);

    await watch.startCluster({ flags });
    const file = join(shortDirectory(t), "compose.yaml");
    const mounts = { db: "data:/data", files: `${path}:/data`, cache: "/data" };
    for (const placement of [{ "x-machines": ["m2"] }, {}]) {
      const idle = {
        ...shortTimeouts,
        ...placement,
        image: "skein-test/web:1",
        command: ["sleep", "1d"],
      };
      const services = Object.entries(mounts).map(([name, mount]) => [
        name,
        { ...idle, volumes: [mount] },
      ]);
      writeFileSync(
        file,
        JSON.stringify({
          name: "shop",
          services: Object.fromEntries(services),
          volumes: { data: {} },
        }),
      );
      await skein("up", "-f", file);
    }
    for (const service of Object.keys(mounts))
      await skein("exec", service, "sh", "-c", "touch /data/rows");

    await t.test("an anonymous volume outlasts a sidecar, and a revision without it", async (t) => {
      const idle = { ...shortTimeouts, image: "skein-test/web:1", command: ["sleep", "1d"] };
      const cache = { ...idle, volumes: ["/data"] };
      const side = {
        image: idle.image,
        command: idle.command,
        stop_signal: "SIGKILL",
        network_mode: "service:cache",
      };
      const deploy = async (services: object) => {
        writeFileSync(`${file}.next`, JSON.stringify({ name: "shop", services }));
        await skein("up", "-f", `${file}.next`);
      };
      for (const services of [{ cache, side }, { cache }]) {
        await deploy(services);
        t.equal(await filesOf("cache", "m2"), "rows");
      }
      await deploy({ cache: idle });
      await skein("rollback", "shop/cache");
      t.equal(await filesOf("cache", "m2"), "rows");
    });

    await t.test("each kind of storage is recorded, and intact data is not reset", async (t) => {
      const table = await skein("volume", "locations");
      for (const row of ["shop_data +volume", `${path} +path`, "shop/cache +image"]) {
        t.match(table, new RegExp(`${row} +1 +m2 +ok`));
      }
      await t.rejects(skein("volume", "reset", "shop_data"), /still has .* on m2/);
      await t.rejects(skein("volume", "reset", "shop_data", "--node", "m1"), /not on m1/);
      await t.rejects(
        skein("volume", "adopt", "shop_data", "--node", "m1", "--from", "m2"),
        /m1 does not have/,
      );
    });

    await t.test(
      "an empty directory is not taken for the data, whose return ends the wait",
      async (t) => {
        await skein("stop", "shop/files");
        onM2(`mv ${path} ${path}.away; mkdir ${path}`);
        await t.rejects(skein("start", "shop/files"), /has disappeared from m2/);
        await alerts(`volume reset ${path}`);
        onM2(`rmdir ${path}; mv ${path}.away ${path}`);
        t.equal(await filesOf("files", "m2"), "rows");
      },
    );

    await t.test(
      "a deleted volume is not recreated, and a manually filled one can be adopted",
      async (t) => {
        await skein("rm", "shop/db");
        await until(
          "the volume is deleted",
          async () => hosts.docker(2, "volume", "rm", "shop_data").status === 0,
        );
        await t.rejects(skein("up", "-f", file), /shop_data has disappeared from m2/);
        t.match(hosts.docker(2, "volume", "inspect", "shop_data").stderr, /no such volume/i);
        t.match(await skein("events", "--reason", "VolumeLost"), "shop_data");
        hosts.docker(
          2,
          "run",
          "--rm",
          "-v",
          "shop_data:/data",
          "--entrypoint=sh",
          "skein-test/web:1",
          "-c",
          "touch /data/old",
        );
        await skein("volume", "adopt", "shop_data", "--node", "m2");
        t.equal(await filesOf("db", "m2"), "old");
      },
    );

    await t.test("after its node is removed, each service waits until it is reset", async (t) => {
      await hosts.signalDaemon(2, "SIGKILL");
      await skein("node", "rm", "--force", "m2");
      for (const [service, name] of [
        ["db", "shop_data"],
        ["files", path],
        ["cache", "shop/cache"],
      ] as const) {
        await alerts(`volume reset ${name}`);
        t.equal(await runningOn(service), undefined);
        await skein("volume", "reset", name, ...(service === "db" ? [] : ["--node", "m2"]));
        t.equal(await filesOf(service, "m1"), "");
      }
    });
  },
);
