import { readdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { claim, deployment, storageClass } from "../../features/kubernetes/storage/manifests.ts";
import { shortTimeouts } from "../one-node.ts";
import { dependentSteps } from "../steps.ts";
import { image, skip, startPoolNode } from "./pool-node.ts";

const timeout = 600_000;
const unmountable = /_data: no such file/;

t.setTimeout(timeout);
t.test("pooled volumes on one Docker node", { skip, timeout }, async (t) => {
  const step = dependentSteps(t, { timeout });
  const {
    kube,
    hosts,
    directory,
    pools,
    skein,
    onHost,
    inTask,
    until,
    listVolumes,
    untilListed,
    readByName,
    listImages,
    readRows,
    deploy,
    reboot,
  } = await startPoolNode(t);

  async function restoreCluster(backup: string): Promise<void> {
    await reboot(() => {
      for (const path of readdirSync(hosts.dataPath(1)).map((name) =>
        join(hosts.dataPath(1), name),
      ))
        if (path !== pools) rmSync(path, { recursive: true });
    });
    await skein(`restore ${directory}/${backup}`);
  }

  await step("a new volume starts in its pool, with the image's files and owner", async (t) => {
    await deploy(
      "blog",
      { "x-copies": 1 },
      { reader: { ...shortTimeouts, image, volumes_from: ["db"] } },
    );
    t.equal(
      await inTask(
        "blog",
        "echo $(cat /data/rows; busybox stat -c %u /data; busybox grep -wo btrfs /proc/mounts)",
      ),
      "image 70 btrfs",
    );
    await inTask("blog", "echo written > /data/rows");
    t.equal(await skein("exec blog/reader cat /data/rows"), "written");
    t.equal(await skein(`run -f ${directory}/blog.yaml --rm db cat /data/rows`), "written");
    t.strictSame(await listVolumes(), ["blog_data used primary"]);
    await t.rejects(readByName("blog_data"), unmountable);
    t.notMatch(await skein("events"), /StartFailed|BackingOff/);
    await skein(`down -f ${directory}/blog.yaml -v --yes`);
    await until("the pool is deleted", async () => listImages().length === 0);
    t.equal(await onHost("docker volume ls -q"), "");
  });

  await step("a pod gets its subpath and fsGroup, and the pool goes with its claim", async (t) => {
    const volumeMounts = [
      { name: "data", mountPath: "/all" },
      { name: "data", mountPath: "/part", subPath: "part" },
    ];
    const pod = { securityContext: { runAsUser: 1000, fsGroup: 2000 } };
    await kube.apply(
      storageClass("pooled", { parameters: { copies: "1" } }),
      claim("data", { storageClassName: "pooled" }),
      deployment("app", "data", { pod, container: { image, volumeMounts } }),
    );
    await kube.kubectl("rollout status deploy/app --timeout=90s");
    const line =
      "echo > /part/rows; echo $(busybox stat -c %g /all/part/rows; busybox grep -wo btrfs /proc/mounts)";
    t.equal(await kube.sh("deploy/app", line), "2000 btrfs btrfs");
    await kube.kubectl("delete deploy/app pvc/data");
    await until("the pool is deleted", async () => listImages().length === 0);
    t.strictSame(await listVolumes(), []);
  });

  await step("a conversion keeps the data, and leaves the original", async (t) => {
    await deploy("shop", {});
    await inTask("shop", "echo plain > /data/rows");
    await skein(`backup ${directory}/plain.json --no-secrets`);
    await deploy("shop", { "x-copies": 1 });
    await untilListed("shop_data.before-pool left plain");
    t.equal(await readRows(), "plain");
    await inTask("shop", "echo pooled > /data/rows");
    await t.rejects(readByName("shop_data"), unmountable);
    for (const [volume, rows] of Object.entries({
      shop_data: "pooled",
      "shop_data.before-pool": "plain",
    })) {
      await skein(`volume export ${volume} ${directory}/${rows}.tar`);
      t.equal(await onHost(`tar -xOf ${directory}/${rows}.tar`), rows);
    }
  });

  await step("an import replaces the files in the pool", async (t) => {
    await inTask("shop", "echo later > /data/rows; echo > /data/extra");
    await skein(`volume import shop_data ${directory}/pooled.tar --replace --yes`);
    t.strictSame([await readRows(), await inTask("shop", "ls /data")], ["pooled", "rows"]);
  });

  await step("a reboot loses nothing, and a missing pool is lost until it returns", async (t) => {
    await reboot();
    await t.rejects(readByName("shop_data"), unmountable);
    t.equal(await readRows(), "pooled");
    t.notMatch(await skein("events"), "VolumeLost");
    const [file, away] = [join(pools, listImages().join()), join(hosts.dataPath(1), "away")];
    await reboot(() => renameSync(file, away));
    await until("the loss is recorded", async () => (await skein("events")).includes("VolumeLost"));
    t.equal(await onHost("docker ps -q"), "");
    renameSync(away, file);
    t.equal(await readRows(), "pooled");
  });

  await step("a restored cluster finds the pool, and never starts on the original", async (t) => {
    await skein(`backup ${directory}/pooled.json --no-secrets`);
    await restoreCluster("pooled.json");
    t.equal(await readRows(), "pooled");
    await t.rejects(restoreCluster("plain.json"), /is not confirmed in this cluster/);
    await untilListed("orphan");
    await t.rejects(skein("volume adopt shop_data --node m1 --yes"), /does not have shop_data/);
    await skein("volume prune --yes");
    t.strictSame(await listVolumes(), [
      "shop_data.before-pool left plain",
      "orphan",
      "shop_data lost plain",
    ]);
    t.equal(await onHost("docker ps -q"), "");
    const orphan = `skein-pool-${listImages().join().replace(".img", "")}`;
    await skein(`volume export ${orphan} ${directory}/orphan.tar`);
    t.equal(await onHost(`tar -xOf ${directory}/orphan.tar ./shop_data/rows`), "pooled");
    await onHost("docker container prune -f");
    await skein(`volume rm ${orphan} shop_data.before-pool --node m1 --yes`);
    t.strictSame(listImages(), []);
  });

  await step("an import replaces a lost pool", async (t) => {
    await skein(`volume import shop_data ${directory}/plain.tar`);
    await deploy("shop", { "x-copies": 1 });
    await untilListed("shop_data.before-pool left plain");
    await reboot(() => rmSync(join(pools, listImages().join())));
    await until("the loss is recorded", async () =>
      (await skein("volume locations")).includes("missing"),
    );
    const replace = `volume import shop_data ${directory}/pooled.tar --replace --yes`;
    await t.rejects(skein(replace), /listed as shop_data.before-pool/);
    await skein("volume rm shop_data.before-pool --node m1 --yes");
    await skein(replace);
    await untilListed("shop_data used primary");
    t.equal(await readRows(), "pooled");
    await skein(`down -f ${directory}/shop.yaml -v --yes`);
    t.strictSame(await listVolumes(), []);
  });
});
