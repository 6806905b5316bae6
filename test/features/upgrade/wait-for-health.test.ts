import t from "tap";
import type { Session } from "../../../src/cli/session/session.ts";
import { awaitHealthyCluster } from "../../../src/cli/upgrade/switch-node.ts";
import { nodeDetail, quietSession } from "../../cli/views.ts";
import { matchWhole } from "../../match-whole.ts";

/** `b` is down for the first two polls. */
function cluster(overrides: { isUpgrading?: boolean }) {
  let polls = 0;
  const call = async () => [
    nodeDetail({ name: "a", status: "ready", role: "leader" }),
    nodeDetail({
      name: "b",
      status: ++polls > 2 ? "ready" : "failed",
      role: "voter",
      ...overrides,
    }),
  ];
  const notes: string[] = [];
  const client = { call } as unknown as Session["client"];
  return { session: quietSession(client, { note: (text) => notes.push(text) }), notes };
}

t.test("upgrade waits for a daemon that an earlier run has restarted", async (t) => {
  const { session, notes } = cluster({ isUpgrading: true });
  matchWhole(t, await awaitHealthyCluster(session, 0), [{ status: "ready" }, { status: "ready" }]);
  t.strictSame(notes, ["b: waiting for its daemon, which an upgrade has restarted\n"]);
});

t.test("upgrade does not wait for a daemon that is down for another reason", async (t) => {
  await t.rejects(awaitHealthyCluster(cluster({}).session, 0), /while b is not ready \(failed\)/);
});
