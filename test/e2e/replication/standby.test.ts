import t from "tap";
import { StorageCluster, skip } from "./cluster.ts";
import { Databases } from "./databases.ts";

t.test("standbys", { skip, timeout: 2_300_000 }, async (t) => {
  const cluster = await StorageCluster.start(t);
  const databases = new Databases(cluster);
  t.comment(await databases.deploy({"x-copies": 2}));
  t.strictSame(await databases.verify(), []);
  const n = await databases.whenServing();
  await cluster.cutPower(n);
  await cluster.boot(n);
  t.strictSame(await databases.verify(), []);
  t.comment(await databases.whenProtected());
});
