import t from "tap";
import { expiredClusterSnapshots } from "../../../src/automation/cluster-backup/retention.ts";
import { clusterHost as host, stateTags } from "../../../src/features/backups/cluster-snapshots.ts";

const state = (cluster: string, atMs: number, ...uses: string[]) => ({
  id: `${cluster}${atMs}`,
  host,
  atMs,
  tags: stateTags({ cluster, name: "", bytes: 1 }, uses),
});
const attachment = (cluster: string, atMs: number, id: string) => ({
  id,
  host,
  atMs,
  tags: { kind: "attachment", cluster, key: id },
});

t.test(
  "a cluster expires only its own states, and the attachments that none of the rest uses",
  async (t) => {
    const all = [
      ...["old", "shared"].map((id) => attachment("a", 0, id)),
      attachment("b", 0, "foreign"),
      state("a", 1, "old", "shared"),
      ...[2, 3, 4].map((atMs) => state("a", atMs, "shared")),
      ...[1, 2, 3, 4, 5].map((atMs) => state("b", atMs)),
      attachment("a", 20, "uploading"),
    ];
    t.same(expiredClusterSnapshots(all, { cluster: "a", sinceMs: 10 }, []), ["a1", "old"]);
    t.same(expiredClusterSnapshots(all, { cluster: "a", sinceMs: 1 }, []), []);
    t.same(expiredClusterSnapshots(all, { cluster: "rehearsal", sinceMs: 10 }, []), []);
  },
);
