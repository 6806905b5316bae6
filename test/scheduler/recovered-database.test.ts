import t from "tap";
import { data, keyOf, Shop } from "../model/state/releases/shop.ts";

const db = keyOf("db");

/** The new image has crashed three times, and the update has paused. */
function failUpdate(more = "", others = {}): Shop {
  const shop = new Shop({ db: `postgres:17.1 ${data}, ${more}`, ...others });
  shop.up({ db: `postgres:bad ${data}, ${more}`, ...others });
  return shop;
}

function recover(shop: Shop, ms: number) {
  for (const { id } of shop.running(db))
    shop.setStatus(id, { phase: "running", sinceMs: shop.now });
  shop.run(ms, undefined, 1_000);
  return shop.state.services.get(db)?.rollout;
}

t.test("a paused database that becomes healthy completes its update", async (t) => {
  const shop = failUpdate();
  const tasks = shop.taskIds("db");
  t.equal(shop.release?.outcome, "failed");
  t.equal(recover(shop, 30_000), "paused", "it has crashed before");
  shop.run(60_000, undefined, 1_000);
  const { rollout, revisions } = shop.state.services.get(db) ?? {};
  t.same([rollout, revisions?.at(-1)?.hasFailed], ["normal", undefined]);
  t.same([shop.release?.outcome, shop.taskIds("db")], ["succeeded", tasks]);
});

t.test("one that stays down, or whose file asks for a pause, stays paused", async (t) => {
  const down = failUpdate();
  down.run(120_000, undefined, 1_000);
  t.equal(down.state.services.get(db)?.rollout, "paused");
  const asked = failUpdate("deploy: {update_config: {failure_action: pause}}");
  t.equal(recover(asked, 120_000), "paused");
});

t.test("the rules of 0.6, which would count its failures again, leave it paused", async (t) => {
  const shop = failUpdate();
  shop.state = { ...shop.state, rules: 10 };
  t.equal(recover(shop, 120_000), "paused");
});
