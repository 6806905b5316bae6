import { randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import type { ServiceView } from "../../../src/api/contract/index.ts";
import { docker, testImage } from "../../agent/runtime/docker-fixture.ts";
import { shortDirectory } from "../directory.ts";
import { OneNode, whyNoNode } from "../one-node.ts";

t.test(
  "images that a Compose file builds",
  { skip: await whyNoNode(), timeout: 300_000 },
  async (t) => {
    const directory = shortDirectory(t);
    const name = `app${randomBytes(4).toString("hex")}`;
    const tags = async () =>
      (await docker("images", "--format={{.Repository}}:{{.Tag}}", `kinds-${name}`)).split("\n");
    t.teardown(async () => void (await docker("rmi", ...(await tags()))));
    await using one = await OneNode.start(directory, "127.0.97.1");
    const { node } = one;
    mkdirSync(join(directory, "app"));
    const write = (file: string, text: string) => writeFileSync(join(directory, "app", file), text);
    write("Dockerfile", `FROM ${testImage}\nCOPY page /page\n`);
    const app = {
      ...{ image: undefined, build: "./app", command: "sleep 600", stop_signal: "SIGKILL" },
      deploy: { update_config: { monitor: "1ms" } },
    };
    const up = (...flags: readonly string[]) => one.up({ [name]: app }, "--no-wait", ...flags);
    const service = async (namespace = "kinds") =>
      (await node.get(`/v1/services/${namespace}/${name}`)) as ServiceView;
    const page = async (namespace = "kinds") => {
      await one.until("it runs", 60_000, async () => {
        const { updated, running, stopping } = await service(namespace);
        return updated === 1 && running === 1 && stopping === 0;
      });
      return (await node.skein("exec", `${namespace}/${name}`, "cat", "/page")).stdout;
    };

    await t.test(
      "up builds a missing image, and only a different result creates a revision",
      async (t) => {
        t.match(await up(), { status: 1, stderr: /page.*The build of app\w+ failed/s });
        write("page", `first ${name}`);
        t.match(await up(), { status: 0, stderr: /building kinds-app/ });
        t.equal(await page(), `first ${name}`);
        t.match(await up("--build"), { status: 0, stderr: /building/ });
        write("page", `second ${name}`);
        t.notMatch((await up()).stderr, /building/);
        t.equal((await service()).revision, 1);
        t.match(await up("--build"), { status: 0 });
        t.equal(await page(), `second ${name}`);
      },
    );

    await t.test(
      "a rollback and a promotion run the pinned build, even after its tag has moved",
      async (t) => {
        t.match(await node.skein("image", "prune"), { status: 0, stdout: "nothing to remove" });
        t.match(await node.skein("rollback", "--detach", `kinds/${name}`), { status: 0 });
        t.match(
          await node.skein("promote", name, "--from=kinds", "--to=prod", "--yes", "--detach"),
          { status: 0 },
        );
        t.strictSame(await Promise.all([page(), page("prod")]), [`first ${name}`, `first ${name}`]);
        t.match(
          (await node.skein("image", "ls")).stdout,
          /@content:\w{12} .*\(rollback\) +n1 \(built\)/,
        );
      },
    );

    await t.test("prune removes old builds once no service can roll back to them", async (t) => {
      await Promise.all(["kinds", "prod"].map((namespace) => node.skein("down", "-n", namespace)));
      t.match(await node.skein("image", "prune"), {
        status: 0,
        stdout: /^n1: removed kinds-app.*\n$/,
      });
      t.strictSame(await tags(), [`kinds-${name}:latest`]);
    });

    await t.test("build builds a named service regardless of its profile", async (t) => {
      const services = { [name]: { build: ".", profiles: ["ci"] } };
      write("ci.yaml", JSON.stringify({ name: "kinds", services }));
      const built = await node.skein("build", "-f", join(directory, "app/ci.yaml"), name);
      t.match(built, { status: 0, stdout: `${name}: kinds-${name}@content:` });
    });
  },
);
