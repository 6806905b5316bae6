import t from "tap";
import { dependentSteps } from "../steps.ts";
import { skip, startPoolNode } from "./pool-node.ts";

const timeout = 600_000;

t.setTimeout(timeout);
t.test("a volume enters and leaves pools", { skip, timeout }, async (t) => {
  const step = dependentSteps(t, { timeout });
  const {
    directory,
    skein,
    inTask,
    until,
    listVolumes,
    readByName,
    listImages,
    readRows,
    deploy,
    reboot,
  } = await startPoolNode(t);
  await deploy("shop", { "x-copies": 1 });

  await step("a running volume leaves its pool with its current data", async (t) => {
    await inTask("shop", "echo current > /data/rows");
    await t.rejects(skein("volume unpool shop_data --yes"), /would return to a pool/);
    await deploy("shop", {});
    await skein("volume unpool shop_data --yes");
    t.strictSame([await readRows(), await readByName("shop_data")], ["current", "current"]);
    await until("the pool is deleted", async () => listImages().length === 0);
    t.strictSame(await listVolumes(), ["shop_data used plain"]);
  });

  await step("a declared size is there at once, or is refused", async (t) => {
    await t.rejects(deploy("shop", { "x-copies": { count: 1, size: "900000G" } }), /does not fit/);
    await deploy("shop", { "x-copies": { count: 1, size: "5G" } });
    t.equal(await readRows(), "current");
    await t.resolves(
      inTask("shop", `busybox fallocate -l ${5 * 2 ** 30} /data/big && rm /data/big`),
    );
  });

  await step("the volume of a project that is down leaves its pool", async (t) => {
    await inTask("shop", "echo last > /data/rows");
    await skein(`down -f ${directory}/shop.yaml`);
    await skein("volume unpool shop_data --yes");
    await reboot();
    t.equal(await readByName("shop_data"), "last");
    await deploy("shop", {});
    t.equal(await readRows(), "last");
    await skein(`down -f ${directory}/shop.yaml -v --yes`);
    t.strictSame(await listVolumes(), []);
  });
});
