import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { engineUnavailable } from "../../../scripts/engines/engines.ts";
import { notLong } from "../../tier.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { classicStore, TestHosts, testHostsUnavailable } from "../test-hosts.ts";

const skip = notLong ?? testHostsUnavailable() ?? engineUnavailable("docker-new") ?? false;
const megabyte = 2 ** 20;
const members = [1, 2, 3];
/** A host with an engine and no daemon. */
const laptop = 4;
/** Only the first host runs a registry there, and only in the later cases. */
const registry = "127.0.0.1:5000";

t.test("image distribution on three nodes", { skip, timeout: 900_000 }, async (t) => {
  await using hosts = await TestHosts.start(4, {
    engines: { 1: "docker-new", 3: "docker-new" },
    dockerSettings: { 2: classicStore, [laptop]: classicStore },
  });
  const directory = shortDirectory(t);
  const watch = new ClusterObserver(t, hosts, members);
  await watch.startCluster();
  const token = async (...flags: string[]) =>
    (await hosts.skein(1, "token", "create", ...flags)).stdout.trim();

  const write = (name: string, content: string | Uint8Array) => {
    writeFileSync(join(directory, name), content);
    return join(directory, name);
  };
  const must = async (number: number, ...argv: string[]) => {
    const { status, stdout, stderr } = await hosts.execAsync(number, argv);
    if (status !== 0) throw new Error(`${argv.join(" ")}: ${stderr}`);
    return stdout;
  };
  const up = async (number: number, keys: object, ...flags: string[]) => {
    const web = {
      deploy: { mode: "global", update_config: { parallelism: 0, monitor: "1s" } },
      ...keys,
    };
    const file = write("compose.yaml", JSON.stringify({ name: "shop", services: { web } }));
    const result = await hosts.skein(number, "up", "-f", file, ...flags);
    if (result.status !== 0) t.comment(result.stderr);
    return result;
  };
  const build = async (number: number, name: string, page: string) => {
    write("page", page);
    await must(number, "docker", "build", "-t", name, directory);
  };
  const pages = async () => {
    const read = (number: number) =>
      must(number, "sh", "-c", "docker exec $(docker ps -q) cat /page");
    return (await Promise.all(members.map(read))).join(" ");
  };
  /** Returns a meter of the megabytes that a host receives from now on. */
  const meter = (number: number) => {
    const read = () =>
      Number(/eth0: *(\d+)/.exec(hosts.exec(number, ["cat", "/proc/net/dev"]).stdout)?.[1]);
    const before = read();
    return () => (read() - before) / megabyte;
  };
  // BuildKit may query the registry of a base image even if it has the image.
  for (const number of [...members, laptop])
    await must(number, "docker", "tag", "skein-test/web:1", `${registry}/base`);
  write("Dockerfile", `FROM ${registry}/base\nCOPY large /large\nCOPY page /page\n`);
  write("large", randomBytes(16 * megabyte));
  const image = `${registry}/app`;

  await t.test("an image on one node runs on all, whichever node gets the deploy", async (t) => {
    await build(1, image, "a");
    t.match(await up(2, { image }), { status: 0, stdout: /app@content:/ });
    t.equal(await pages(), "a a a");
  });

  await t.test("a second version transfers only the changed layer", async (t) => {
    await build(1, image, "b");
    const meters = [2, 3].map(meter);
    t.match(await up(1, { image }), { status: 0 });
    t.equal(await pages(), "b b b");
    for (const received of meters) t.ok(received() < 4, `${received()} MB`);
  });

  await t.test("a transfer reports progress and resumes after a partition", async (t) => {
    write("large", randomBytes(16 * megabyte));
    await build(1, `${image}:cut`, "c");
    await must(
      1,
      ..."tc qdisc add dev eth0 root tbf rate 12mbit burst 64kb latency 50ms".split(" "),
    );
    const received = meter(2);
    const pushing = hosts.skein(1, "image", "push", `${image}:cut`, "--to=m2");
    await watch.until("half has been received", 60_000, () => received() > 9);
    hosts.cut(2);
    t.ok(received() < 16, "it is cut before the end");
    await watch.until(
      "the others notice the partition",
      60_000,
      async () => !(await watch.seesAllReady(1)),
    );
    // Discards the stream and the daemon's in-memory state.
    await hosts.signalDaemon(2, "SIGKILL");
    await must(1, ..."tc qdisc del dev eth0 root".split(" "));
    hosts.heal(2);
    hosts.startDaemon(2);
    t.match(await pushing, {
      status: 0,
      stdout: "m2: received 16 MiB",
      stderr: /from m1 to m2: [\d.]+ MiB of 16 MiB/,
    });
    t.ok(received() < 22, `${received()} MB`);
    t.equal(await must(2, "docker", "run", "--rm", `${image}:cut`, "cat", "/page"), "c");
  });

  await t.test("a remote client uploads only the missing layers", async (t) => {
    const remote = [
      "--host=10.98.0.1",
      `--token-file=${write("token", await token("--role=admin"))}`,
    ];
    write("large", randomBytes(2 * megabyte));
    t.match(await up(laptop, { build: "." }, ...remote), {
      status: 0,
      stderr: "shop-web: sent 2 MiB",
    });
    write("page", "d");
    t.match(await up(laptop, { build: "." }, "--build", ...remote), {
      status: 0,
      stderr: /sent [\d.]+ KiB/,
    });
    t.equal(await pages(), "d d d");
  });

  await t.test(
    "an image for another platform, or one that exists nowhere, is rejected",
    async (t) => {
      const foreign = {
        dockerfile_inline: "FROM scratch\nCOPY page /\n",
        platforms: ["linux/s390x"],
      };
      t.match(await up(2, { build: foreign, image: "foreign", pull_policy: "build" }), {
        stderr: "is for linux/s390x, but no node",
      });
      t.match(await up(2, { image: `${image}:none`, pull_policy: "never" }), {
        stderr: "No node has the image",
      });
    },
  );

  await t.test(
    "an image is pinned by registry digest, and comes from a node if the registry is unreachable",
    async (t) => {
      const storage = { filesystem: { rootdirectory: "/run/registry" } };
      const settings = write(
        "registry.yaml",
        JSON.stringify({ version: "0.1", storage, http: { addr: registry } }),
      );
      hosts.spawn(1, ["docker-registry", "serve", settings], {
        logFile: write("registry.log", ""),
      });
      const served = `${registry}/served`;
      const publish = async (page: string) => {
        await build(1, served, page);
        await watch.until(
          "it is pushed",
          30_000,
          () => hosts.docker(1, "push", served).status === 0,
        );
        await must(1, "docker", "rmi", served);
      };
      await publish("e");
      t.match(await up(1, { image: served, "x-machines": ["m1"] }), {
        status: 0,
        stdout: /served@sha256:/,
      });
      await publish("f");
      t.match(await up(1, { image: served }), { status: 0 });
      t.equal(await pages(), "e e e");
      t.match(await up(1, { image: served }, "--pull=always", "--dry-run"), {
        stdout: /sha256:.* -> .*sha256:/,
      });
    },
  );

  await t.test("a build that runs on one node is replicated to a second", async (t) => {
    write("page", "g");
    t.match(
      await up(3, { image: "lone-app", build: ".", pull_policy: "build", "x-machines": ["m3"] }),
      { status: 0 },
    );
    await watch.until(
      "another has it",
      60_000,
      async () => (await must(1, "docker", "images", "-q", "lone-app")) !== "",
    );
    t.equal(await must(2, "docker", "images", "-q", "lone-app"), "", "two copies are enough");
  });

  await t.test("prune removes the images that Skein fetched and keeps the user's", async (t) => {
    await hosts.skein(1, "down", "-n", "shop");
    t.match(await hosts.skein(3, "image", "prune"), {
      status: 0,
      stdout: /m1: removed \S+served/,
    });
    const left = async (number: number) =>
      (await must(number, "docker", "images", "--format={{.Repository}}"))
        .split("\n")
        .filter((name) => /app|shop|served/.test(name));
    t.strictSame(await Promise.all(members.map(left)), [[image, image, image], [], ["lone-app"]]);
  });
});
