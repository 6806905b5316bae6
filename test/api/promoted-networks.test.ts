import t from "tap";
import { promotedSpec } from "../../src/api/promotion.ts";
import { put, webAfter } from "../cluster/states.ts";

t.test(
  "a service that another is promoted over keeps its networks and outside names",
  async (t) => {
    const [staging, live] = ["staging", "live"].map((name) => ({
      externals: { db: `${name}.example` },
    }));
    const into = (target?: ReturnType<typeof webAfter>) =>
      promotedSpec(webAfter(put({ network: staging })), target, {
        namespace: "live",
        isWhole: true,
      }).network;
    t.strictSame(into(webAfter(put({ network: live }))), live);
    t.equal(into(webAfter(put())), undefined);
    t.strictSame(into(), staging, "but a first copy has all of it, as it has its environment");
  },
);
