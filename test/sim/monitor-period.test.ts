import t from "tap";
import { isMovedWithoutUpdate } from "../../sim/cluster/monitor-period.ts";
import { taskId } from "../../src/lib/index.ts";
import { task } from "../builders.ts";

t.test(
  "only a stop for a task's own, no newer replacement is exempt from monitoring",
  async (t) => {
    const stopped = task({ revision: 2 });
    const peer = (revision: number, replaces = stopped.id) =>
      task({ id: taskId("peer"), revision, replaces });
    t.ok(isMovedWithoutUpdate(stopped, [peer(3), peer(2)]), "a drain during an update");
    t.notOk(isMovedWithoutUpdate(stopped, [peer(3)]), "an update");
    t.notOk(isMovedWithoutUpdate(stopped, [peer(2, taskId("other"))]), "another task's move");
    t.notOk(isMovedWithoutUpdate(stopped, []), "a replacement that does not serve");
  },
);
