import t from "tap";
import type { UpgradeRequest, UpgradeStatus } from "../../../src/api/contract/cluster/upgrade.ts";
import { upgrade } from "../../../src/cli/commands/cluster/upgrade.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { nodeDetail, quietSession, statusWith } from "../../cli/views.ts";

const rollbackFlags = { rollback: true, watch: "0s" };
const installed = (name: string) => ({ name, rules: 10, isInstalled: true });

/** `a` was upgraded from 0.6.0 to 0.7.0; `b` runs its installed version. */
function cluster(onB: string, overrides: Partial<Session> = {}) {
  const defaults = { staged: [], node: "26", arch: "x64", rulesInForce: 10 };
  const current = { name: "0.7.0+1a2b3c4d", rules: 10 };
  const statuses = new Map<string, UpgradeStatus>([
    ["a", { ...defaults, current, previous: installed("0.6.0"), round: 1 }],
    ["b", { ...defaults, current: installed(onB), round: 0 }],
  ]);
  const requested = new Set<string>();
  const call = async (
    route: string,
    request: { params: { node: string }; body: UpgradeRequest },
  ) => {
    if (route === "status") return statusWith({ hasQuorum: true });
    if (["listProtectedVolumes", "listServices", "listTasks"].includes(route)) return [];
    if (route === "getNode") return nodeDetail({ name: request.params.node });
    if (route === "listNodes") {
      return [...statuses].map(([name, { current }]) =>
        nodeDetail({ name, version: current.name, status: "ready", role: "leader" }),
      );
    }
    requested.add(request.body.kind);
    if (request.body.kind === "back")
      statuses.set("a", { ...defaults, current: installed("0.6.0"), round: 1 });
    return statuses.get(request.params.node);
  };
  const notes: string[] = [];
  const client = { call } as unknown as Session["client"];
  const session = quietSession(client, { note: (text) => notes.push(text), ...overrides });
  return { session, requested, notes };
}

t.test(
  "upgrade lists the cluster and its nodes, and changes nothing if the user declines",
  async (t) => {
    const { session, requested, notes } = cluster("0.6.0", { ask: async () => "n" });
    await t.rejects(upgrade(session, undefined, rollbackFlags), { code: "interrupted" });
    t.match(notes.join(""), /^In cluster .*\nNAME.*\na +0\.7\.0\S+ +0\.6\.0/);
    t.strictSame([...requested], ["look"]);
    await upgrade(session, undefined, { ...rollbackFlags, yes: true });
    t.ok(requested.has("back"));
  },
);

t.test("without a terminal, upgrade prints the cluster and does not prompt", async (t) => {
  const { session, requested, notes } = cluster("0.6.0");
  await upgrade(session, undefined, rollbackFlags);
  t.match(notes[0], /^In cluster /);
  t.ok(requested.has("back"));
});

t.test("a rollback fails if a node cannot be rolled back", async (t) => {
  const { session, requested } = cluster("0.7.0", { ask: async () => "y" });
  await t.rejects(upgrade(session, undefined, rollbackFlags), /Cannot roll back b \(0\.7\.0\)/);
  t.ok(requested.has("back"), "the other nodes are rolled back");
});

t.test("upgrade refuses a node before 0.6, and asks no daemon", async (t) => {
  const { session, requested } = cluster("0.5.0");
  await t.rejects(upgrade(session, "./missing.tgz", { watch: "0s", yes: true }), {
    code: "conflict",
    message: /^Cannot upgrade b \(0\.5\.0\).*Nothing was changed\.\nEither .* 0\.6 first.* Or stop/,
  });
  t.equal(requested.size, 0);
});
