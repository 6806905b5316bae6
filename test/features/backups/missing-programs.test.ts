import t from "tap";
import { findMissingPrograms } from "../../../src/features/backups/missing-programs.ts";
import { backedUpCluster, repository } from "../replication/backed-up-cluster.ts";
import { OperatedCluster } from "../replication/operator.ts";
import { database, n1, n2, n3 } from "../replication/planner/planned-cluster.ts";

const pools = "cannot keep copies of volumes: no btrfs";
const backups = "cannot take backups: no restic";

/** The findings of a node that has none of the programs. */
async function diagnose(cluster: OperatedCluster, self: typeof n1) {
  cluster.report(self, { replication: { unsupported: "no btrfs", freeBytes: 0, pools: [] } });
  const check = async () => ({ repositories: { [repository]: "no restic" } });
  const found = await findMissingPrograms({ ...cluster.facts, self }, check, new AbortController());
  return found.map(({ message }) => message);
}

t.test("findMissingPrograms names only the nodes that hold a copy", async (t) => {
  t.strictSame(await diagnose(backedUpCluster(), n1), [pools, backups]);
  t.strictSame(await diagnose(backedUpCluster(), n2), [pools, backups]);
  t.strictSame(await diagnose(backedUpCluster(), n3), []);
});

t.test("findMissingPrograms names another node while a copy has no place", async (t) => {
  const cluster = new OperatedCluster().protect();
  t.strictSame(await diagnose(cluster, n3), []);
  cluster.deploy(database({ count: 3 }));
  cluster.plan();
  t.strictSame(await diagnose(cluster, n3), [pools]);
});
