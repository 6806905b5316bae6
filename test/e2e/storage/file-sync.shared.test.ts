import { chmodSync, chownSync, cpSync, mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { capture } from "../../../scripts/demo/cluster.ts";
import { removeVolumes, testImage } from "../../agent/runtime/docker-fixture.ts";
import { writeFiles } from "../../features/file-sync/files.ts";
import { shortDirectory } from "../directory.ts";
import { shell, whyNoNode } from "../one-node.ts";
import { useSharedNode } from "../shared-node.ts";

const namespace = `files${process.pid}`;
const app = {
  image: testImage,
  ...shell("trap exit TERM; sleep 600 & wait"),
  deploy: { update_config: { monitor: "0s" } },
  volumes: [
    "./conf:/conf:ro",
    "/conf/cache",
    "./acme.json:/acme.json",
    "./site:/site",
    "./site/css:/css:ro",
    "./data:/etc",
  ],
};

async function docker(...args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await capture("docker", args);
  return `${stdout}${stderr}`.trim();
}

async function inApp(line: string): Promise<string> {
  const id = await docker("ps", "-q", "--filter", `label=skein.service=${namespace}/app`);
  return await docker("exec", id, "/bin/sh", "-c", line);
}

const skip =
  (await whyNoNode()) || (process.getuid?.() !== 0 && "needs root, to change file owners");

await t.test(
  "local files are synced into a container, and its writes survive updates",
  { skip, timeout: 180_000 },
  async (t) => {
    const directory = shortDirectory(t);
    const project = writeFiles(join(directory, "project"), {
      "compose.yaml": JSON.stringify({ name: namespace, services: { app } }),
      "conf/run": "#!/bin/sh\necho one",
      "acme.json": "{}",
      "site/ours": "1",
      "site/theirs": "1",
      "site/both": "1",
      "site/old": "1",
      "site/css/a ü.css": "css",
    });
    chmodSync(join(project, "conf/run"), 0o750);
    symlinkSync("run", join(project, "conf/link"));
    mkdirSync(join(project, "conf/empty"));
    const clone = join(directory, "clone");
    cpSync(project, clone, { recursive: true, verbatimSymlinks: true });
    for (const each of [project, clone]) chownSync(join(each, "conf/run"), 472, 473);
    await using one = await useSharedNode();
    await using cleanup = new AsyncDisposableStack();
    const skein = (...args: string[]) => one.node.skein(...args, "-n", namespace);
    const up = (...flags: string[]) => skein("up", "-f", join(project, "compose.yaml"), ...flags);
    async function volumes(...filters: string[]) {
      const status = await one.node.get<{ clusterId: string }>("/v1/status");
      const own = `-flabel=skein.cluster=${status?.clusterId}`;
      return (await docker("volume", "ls", "-q", own, ...filters)).split("\n");
    }
    cleanup.defer(async () => {
      await skein("down");
      await removeVolumes(...(await volumes()));
    });

    const first = await up("--sync", ".");
    t.match(first, { status: 0 });
    t.match(
      first.stderr,
      /\.\/data \(not found locally\): volume \w+_data-\w+, which starts empty/,
    );
    t.equal(
      await inApp("echo $(/conf/link; stat -c '%a %u:%g' /conf/run; ls /conf; cat /css/*)"),
      "one 750 472:473 cache empty link run css",
    );
    t.match(await inApp("touch /conf/x"), /Read-only/);
    t.equal(
      await inApp("echo $(ls -A /etc)"),
      "hostname hosts resolv.conf",
      "the image's files are not copied in",
    );
    const [copy = ""] = await volumes("-flabel=skein.delivery");
    t.match(copy, /^skein-files-/);
    const cloned = await skein("plan", "--exit-code", "-f", join(clone, "compose.yaml"));
    t.equal(cloned.status, 0, "another checkout changes nothing");

    const countLocations = async () =>
      (await one.node.get<{ volumes: unknown[] }>(`/v1/namespaces/${namespace}/deliveries`))
        ?.volumes.length;
    t.equal(await countLocations(), 1, "an unwritten volume does not pin its task");
    await inApp(
      "for f in /acme.json /site/theirs /site/both /site/css/new; do printf app >$f; done",
    );
    await one.until(
      "the written volumes have a location",
      60_000,
      async () => (await countLocations()) === 3,
    );

    writeFiles(project, {
      "conf/run": "#!/bin/sh\necho two",
      "site/ours": "2",
      "site/both": "2",
      "site/old": null,
    });
    const refused = await up();
    t.match(refused.stderr, /application:\n {2}\.\/site\/both \(on n1\)\nNothing was submitted/);
    t.not(refused.status, 0);
    writeFiles(directory, { "side.yaml": `services: {side: {image: "${testImage}"}}` });
    const beside = await up("-f", join(directory, "side.yaml"), "--dry-run", "side");
    t.match(beside, { status: 0 }, "conflicts of an unselected service do not block the deploy");
    t.notMatch(beside.stderr, "./site");
    const seen = () =>
      inApp("cd /site; echo $(/conf/run; grep . both o* theirs /css/new /acme.json)");
    const kept = "theirs:app /css/new:app /acme.json:app";
    t.equal(await seen(), `one both:app old:1 ours:1 ${kept}`);
    t.match((await up("--on-conflict", "overwrite")).stdout, /files \.\/site \w+ -> \w+/);
    t.equal(await seen(), `two both:2 ours:2 ${kept}`);
    await one.until("the old copy is gone", 60_000, async () => !(await volumes()).includes(copy));
    await inApp("printf later >/site/both");
    await skein("rollback", "app");
    t.equal(await seen(), `one both:later old:1 ours:1 ${kept}`);
    t.match((await skein("events")).stdout, /FilesKept.*: both/);
    const restarted = await skein("restart", "-d", "app");
    t.match(restarted.stderr, /keeps .*\.\/conf, .*\.\/site as deployed\. Only `up` syncs/);
  },
);
