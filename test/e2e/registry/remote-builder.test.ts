import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { capture, skein } from "../../../scripts/demo/cluster.ts";
import { sshdWithoutHome } from "../../../scripts/test-tools.ts";
import type { ServiceView } from "../../../src/api/contract/index.ts";
import { docker, testImage } from "../../agent/runtime/docker-fixture.ts";
import { shortDirectory } from "../directory.ts";
import { OneNode, whyNoNode } from "../one-node.ts";

const sshd = "/usr/sbin/sshd";
const skip = existsSync(sshd) ? await whyNoNode() : "sshd is not installed";

/**
 * Writes an `ssh` that reaches a real sshd, started for each connection, whose sessions use this
 * host's engine. Returns the variables of a workstation that has no engine of its own.
 */
async function createRemoteBuilder(directory: string): Promise<Record<string, string>> {
  const at = (name: string) => join(directory, name);
  mkdirSync(at("bin"), { recursive: true });
  mkdirSync("/run/sshd", { recursive: true });
  for (const key of ["host_key", "key"])
    await capture("ssh-keygen", ["-t", "ed25519", "-N", "", "-f", at(key)]);
  const { PATH, DOCKER_HOST = "unix:///var/run/docker.sock" } = process.env;
  const write = (name: string, ...lines: string[]) =>
    writeFileSync(at(name), `${lines.join("\n")}\n`, { mode: 0o755 });
  write(
    "sshd_config",
    `HostKey=${at("host_key")}`,
    `AuthorizedKeysFile=${at("key.pub")}`,
    "StrictModes=no",
    sshdWithoutHome,
    `ForceCommand=PATH=${PATH} DOCKER_HOST=${DOCKER_HOST} docker system dial-stdio`,
  );
  write("known_hosts", `builder.test ${readFileSync(at("host_key.pub"), "utf8")}`);
  write(
    "ssh_config",
    `ProxyCommand ${sshd} -i -f ${at("sshd_config")}`,
    `IdentityFile ${at("key")}`,
    `UserKnownHostsFile ${at("known_hosts")}`,
    "BatchMode yes",
  );
  write("bin/ssh", "#!/bin/sh", `exec /usr/bin/ssh -F ${at("ssh_config")} "$@"`);
  return { PATH: `${at("bin")}:${PATH}`, DOCKER_HOST: "ssh://builder.test" };
}

t.test("builds through DOCKER_HOST=ssh://", { skip, timeout: 300_000 }, async (t) => {
  const directory = shortDirectory(t);
  const image = `remote-${randomBytes(4).toString("hex")}`;
  t.teardown(async () => {
    const tags = await docker("images", "--format={{.Repository}}:{{.Tag}}", image);
    await docker("rmi", "--force", ...tags.split("\n"));
  });
  await using one = await OneNode.start(directory, "127.0.101.9");
  const env = { ...(await createRemoteBuilder(directory)), SKEIN_HOST: one.node.socketPath };
  const context = join(directory, "app");
  mkdirSync(context);
  writeFileSync(join(context, "Dockerfile"), `FROM ${testImage}\nCOPY page /page\n`);
  const web = {
    image,
    build: ".",
    pull_policy: "never",
    command: "sleep 600",
    stop_signal: "SIGKILL",
  };
  const file = join(context, "compose.yaml");
  writeFileSync(file, JSON.stringify({ name: "kinds", services: { web } }));
  const run = (...args: string[]) => capture(skein, [...args, "-f", file], { env });
  const deployed = async () =>
    (await one.node.json<{ service: ServiceView }>("inspect", "kinds/web")).service.spec.template;

  await t.test("the image is built for the node's platform, which is recorded", async (t) => {
    writeFileSync(join(context, "page"), `first ${image}`);
    t.match(await run("up", "--no-wait"), { status: 0, stderr: /building remote-\w+ for linux\// });
    const { image: pinned, platformImages = {} } = await deployed();
    t.strictSame(Object.values(platformImages), [pinned]);
  });

  await t.test("a build of earlier content replaces it, although it is cached", async (t) => {
    const first = await deployed();
    writeFileSync(join(context, "page"), `second ${image}`);
    t.match(await run("up", "--no-wait", "--build"), { status: 0 });
    t.not((await deployed()).image, first.image);
    writeFileSync(join(context, "page"), `first ${image}`);
    t.match(await run("build"), { status: 0 });
    t.match(await run("up", "--no-wait"), { status: 0 });
    t.equal((await deployed()).image, first.image);
  });

  await t.test("a local image that is older than the deployed one is not deployed", async (t) => {
    // Another host deploys a later build of the same name, which leaves the local tag alone.
    writeFileSync(join(context, "page"), `third ${image}`);
    await docker("build", "--tag", `${image}:third`, context);
    const other = join(context, "other.yaml");
    const staged = { ...web, image: `${image}:third` };
    writeFileSync(other, JSON.stringify({ name: "kinds", services: { web: staged } }));
    t.match(await one.node.skein("up", "--no-wait", "-f", other), { status: 0 });
    const pinned = (await deployed()).image.replace(":third@", "@");
    const { build: _build, ...unbuilt } = web;
    writeFileSync(
      other,
      JSON.stringify({ name: "kinds", services: { web: { ...unbuilt, image: pinned } } }),
    );
    t.match(await one.node.skein("up", "--no-wait", "-f", other), { status: 0 });
    t.match(await run("up", "--no-wait"), {
      status: 7,
      stderr: /is older than the deployed one.*--build/,
    });
    t.equal((await deployed()).image, pinned);
  });
});
