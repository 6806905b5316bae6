import t from "tap";
import { repositoryUsers, retentionsOf } from "../../../src/features/backups/repository-users.ts";
import { startRestorePoints } from "../../../src/features/backups/restore-points.ts";
import { planExpiry } from "../../../src/features/backups/retention.ts";
import { Cell, nodeId, serviceKey, silentLogger } from "../../../src/lib/index.ts";
import { volumeBackups } from "../../../src/model/state/backups/volume-backups.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { putSecret } from "../../api/server/admission/fixture.ts";
import { spec, status, update } from "../../automation/cluster-backup/fixtures.ts";
import { FakeProject } from "../../scheduler/fake-project.ts";

const dayMs = 86_400_000;

/** A database whose update waits for a backup, as one outside a release does, and the controller on the node of its data. */
function startUpdate(tag: string) {
  const shop = new FakeProject();
  shop.state = { ...shop.state, rules: 10 };
  const volumes = 'volumes: ["data:/var/lib/mysql"]';
  shop.submit(putSecret(spec.secret));
  shop.submit(update({ kind: "configure", spec, data: { isOn: true } }));
  shop.deploy({ db: `mariadb:10.11 ${volumes}` }, 15_000);
  shop.deploy({ db: `mariadb:${tag} ${volumes}` }, 5_000);
  const location = () => shop.state.storage?.get("shop_data")?.locations[0];
  const [clock, state] = [new VirtualClock(), new Cell(shop.state)];
  const repository = { isFull: false, attempts: 0 };
  const controller = startRestorePoints({
    self: location()?.nodeId ?? nodeId("none"),
    state,
    clock,
    expiryClock: clock,
    logger: silentLogger,
    submit: async (command) => {
      const result = apply(shop.state, shop.state.index + 1, command);
      shop.state = result.state;
      state.set(shop.state);
      return { ...result.outcome, index: shop.state.index };
    },
    takeCopy: async () => {
      repository.attempts += 1;
      if (repository.isFull) throw new Error("The bucket is full.");
      return { id: "0", atMs: clock.now(), [Symbol.dispose]: () => undefined };
    },
  });
  const advance = async (ms: number) => {
    await clock.advance(0);
    shop.run(40_000);
    state.set(shop.state);
    await clock.advance(ms);
  };
  const restorePoint = () => location()?.database?.restorePoint?.id;
  return { shop, repository, advance, restorePoint, controller };
}

t.test("a failed backup is retried with backoff, and then lets the update go on", async (t) => {
  const { shop, repository, advance, controller } = startUpdate("11.4");
  t.teardown(() => controller[Symbol.asyncDispose]());
  const listServing = () => shop.serving(serviceKey("shop", "db")).map(({ revision }) => revision);
  repository.isFull = true;
  await advance(60_000);
  t.strictSame([repository.attempts, listServing()], [4, [1]]);
  repository.isFull = false;
  await advance(60_000);
  await advance(60_000);
  t.strictSame([repository.attempts, listServing()], [5, [2]]);
});

t.test("the backup from before an update is released a week after its success", async (t) => {
  const { advance, restorePoint, controller } = startUpdate("11.4");
  t.teardown(() => controller[Symbol.asyncDispose]());
  await advance(6 * dayMs);
  t.equal(restorePoint(), "0");
  await advance(2 * dayMs);
  t.equal(restorePoint(), undefined);
});

t.test("the backup from before a failed update outlasts all later ones", async (t) => {
  const { shop, advance, controller } = startUpdate("bad");
  t.teardown(() => controller[Symbol.asyncDispose]());
  await advance(10 * dayMs);
  const success = { atMs: 9 * dayMs, id: "9", bytes: 1 };
  const recorded = { ...status, cluster: shop.state.clusterId, success };
  for (const { name, location } of volumeBackups(shop.state))
    shop.submit({ kind: "record_backup", name, nodeId: location.nodeId, status: recorded });
  const users = repositoryUsers(shop.state, recorded);
  const series = { volume: "shop_data", replica: "1", ...status, cluster: recorded.cluster };
  const backups = Array.from({ length: 10 }, (_, day) => {
    const content = { method: "live", isEmpty: false, siblings: [] };
    return { ...series, ...content, id: String(day), atMs: day * dayMs };
  });
  t.equal(planExpiry(backups, retentionsOf(users, 10 * dayMs)).expired[0]?.id, "1");
});
