import { randomBytes } from "node:crypto";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t from "tap";
import { openDockerRuntime } from "../../../../src/agent/runtime/io/docker/docker-runtime.ts";
import { listAnonymousTargets } from "../../../../src/agent/runtime/io/docker/volumes/anonymous-volumes.ts";
import { buildMountSettings } from "../../../../src/agent/runtime/io/docker/volumes/docker-mounts.ts";
import { silentLogger } from "../../../../src/lib/index.ts";
import { systemClock } from "../../../../src/lib/io/system.ts";
import type { TaskTemplate } from "../../../../src/model/spec/index.ts";
import { containerRequest, contractOwner, taskTemplate } from "../container-runtime.contract.ts";
import { docker, testImage, whyNoDocker } from "../docker-fixture.ts";

const skip = (await whyNoDocker()) ?? false;

type Mounts = TaskTemplate["mounts"];

t.test("anonymous volumes come from the image and from mounts without a source", async (t) => {
  const mounts: Mounts = [
    { kind: "volume", source: "named", target: "/named", readOnly: false },
    { kind: "volume", target: "/scratch", readOnly: true },
    { kind: "tmpfs", target: "/fast/", readOnly: false },
  ];
  const declared = ["/named/", "/scratch", "/fast", "/shared", "/data"];
  const targets = listAnonymousTargets(mounts, { declared, taken: ["/shared"] });
  t.strictSame(targets, ["/scratch", "/data"]);
  const anonymous = targets.map((target) => ({ target, name: `kept${target}`, labels: {} }));
  t.strictSame(
    buildMountSettings(mounts, anonymous).map(({ Source, Target, ReadOnly }) => [
      Source,
      Target,
      ReadOnly,
    ]),
    [
      ["named", "/named", false],
      ["kept/scratch", "/scratch", true],
      ["", "/fast/", false],
      ["kept/data", "/data", false],
    ],
  );
});

t.test("volumes that an image declares, in Docker", { skip, timeout: 90_000 }, async (t) => {
  const signal = AbortSignal.timeout(80_000);
  const image = `skein-volume-test:${randomBytes(4).toString("hex")}`;
  const context = await mkdtemp(join(tmpdir(), "skein-image-"));
  await writeFile(join(context, "Dockerfile"), `FROM ${testImage}\nVOLUME /data\n`);
  await docker("build", "-q", "-t", image, context);
  const open = () =>
    openDockerRuntime({
      ...contractOwner,
      dataDir: context,
      logger: silentLogger,
      clock: systemClock,
    });
  let runtime = await open();
  const filter = `label=skein.cluster=${contractOwner.clusterId}`;
  t.teardown(async () => {
    await runtime[Symbol.asyncDispose]();
    for (const [listArgs, removeArgs] of [
      [
        ["ps", "-aq"],
        ["rm", "-fv"],
      ],
      [
        ["volume", "ls", "-q"],
        ["volume", "rm", "-f"],
      ],
    ] as const) {
      const ids = await docker(...listArgs, "--filter", filter);
      if (ids !== "") await docker(...removeArgs, ...ids.split("\n"));
    }
    await docker("rmi", image);
    await rm(context, { recursive: true });
  });

  const count = 'echo row >>/data/rows; echo "$(($(wc -l </data/rows)))"; exec sleep "$0"';
  const start = async (volumeOwner: string | undefined, seconds = 0) => {
    const template = taskTemplate({
      image,
      entrypoint: ["sh", "-c"],
      command: [count, String(seconds)],
    });
    const owner = volumeOwner === undefined ? {} : { volumeOwner };
    const id = await runtime.run({ ...containerRequest(template), ...owner }, { signal });
    for await (const { text } of runtime.logs(id, { follow: true, signal })) return { id, text };
    throw new Error("it printed nothing");
  };
  const end = async (id: string, owner: { readonly volumeOwner?: string } = {}) => {
    await runtime.stop(id, { graceMs: 0, signal });
    await runtime.remove(id, { onlyIfStopped: true, ...owner, signal });
  };

  await t.test("are inherited by the next task in the slot", async (t) => {
    const volumeOwner = "shop/db.1";
    const first = await start(volumeOwner, 1_000);
    const listed = (await runtime.list({ signal })).find(({ id }) => id === first.id);
    t.equal(listed?.holdsVolumes, true);
    t.match(await docker("volume", "ls", "-q", "--filter", filter), "shop-db-1-data");
    await end(first.id, { volumeOwner });
    await runtime[Symbol.asyncDispose]();
    runtime = await open();
    t.equal((await start(volumeOwner)).text, "2");
    t.equal((await start("shop/db.2")).text, "1", "another slot has its own");
  });

  await t.test("are never shared with a running container", async (t) => {
    const first = await start("shop/busy.1", 1_000);
    t.equal((await start("shop/busy.1")).text, "1");
    await end(first.id);
  });

  await t.test("are inherited even if an earlier version let the engine name them", async (t) => {
    const before = await start(undefined, 1_000);
    await end(before.id, { volumeOwner: "shop/old.1" });
    await runtime[Symbol.asyncDispose]();
    runtime = await open();
    t.equal((await start("shop/old.1")).text, "2", "across a daemon restart");
  });

  await t.test("are removed with a job's container", async (t) => {
    const { id } = await start(undefined);
    const volume = await docker("inspect", "-f", "{{(index .Mounts 0).Name}}", id);
    await end(id);
    t.notOk((await docker("volume", "ls", "-q")).split("\n").includes(volume));
  });
});
