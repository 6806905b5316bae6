import t from "tap";
import { nodeId } from "../../../src/lib/index.ts";
import { type Observations, serviceKeyOf } from "../../../src/model/state/index.ts";
import { explainService } from "../../../src/scheduler/index.ts";
import { applyAll, clusterOf, serviceSpec, template } from "../../builders.ts";
import { reportEntry } from "../../model/state/reports.ts";

t.test(
  "a dry run without acks takes storage that a live node does not list for missing",
  async (t) => {
    const mounts = [{ kind: "volume", source: "data", target: "/data", readOnly: false } as const];
    const spec = serviceSpec({
      template: template({ mounts }),
      mode: { kind: "replicated", replicas: 1 },
    });
    const state = applyAll(
      [{ kind: "put_services", specs: [spec], nowMs: 0 }],
      clusterOf("n1", "n2", "n3"),
    );
    const volumes = [{ name: "data", isThere: true }];
    const observations: Observations = {
      members: new Map(
        ["n1", "n2", "n3"].map((name) => [nodeId(name), { status: "alive", sinceMs: 0 }]),
      ),
      reports: new Map([
        reportEntry("n1", { volumes }),
        reportEntry("n2", { volumes }),
        reportEntry("n3", {}),
      ]),
    };
    const explain = (options: { readonly assumesAcks?: boolean }) =>
      explainService({ state, observations, now: 0, ...options }, serviceKeyOf(spec))?.pending[0];
    t.equal(explain({})?.nodes[0]?.decision, "ambiguous");
    t.equal(explain({ assumesAcks: false })?.reason, "locating_storage", "the leader waits for n3");
  },
);
