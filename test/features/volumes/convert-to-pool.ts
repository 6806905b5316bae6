import { assert } from "../../../src/lib/index.ts";
import { defaultReplication as policy } from "../../../src/model/spec/storage/protection-spec.ts";
import { locationsOfData } from "../../../src/model/state/backups/data-locations.ts";
import { updateGroup } from "../../../src/model/state/replication/group-commands.ts";
import { groupForVolume } from "../../../src/model/state/replication/groups.ts";
import type { FakeCluster } from "../../scheduler/fake-cluster.ts";

/** Records that a volume of `shop` has got a pool on its node. */
export function convertToPool(world: FakeCluster, volume: string): void {
  const [location] = locationsOfData(world.state, volume);
  assert(location, "the volume is placed");
  const { nodeId: node } = location;
  const volumes = [volume];
  world.submit({ kind: "create_volume_group", namespace: "shop", volumes, policy, primary: node });
  const findGroup = () => {
    const group = groupForVolume(world.state, volume);
    assert(group, "the group exists");
    return group;
  };
  const operation = findGroup().operation?.id ?? 0;
  const snapshot = { epoch: 0, sequence: 1, atMs: 0 };
  world.submit(updateGroup(findGroup(), { kind: "stop", operation }));
  world.run(3_000);
  world.submit(updateGroup(findGroup(), { kind: "promote", operation, node, snapshot }));
  world.submit(updateGroup(findGroup(), { kind: "activate" }));
  world.run(3_000);
}
