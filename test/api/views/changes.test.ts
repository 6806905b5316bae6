import t from "tap";
import { findOrphanedServices } from "../../../src/api/views/changes.ts";
import { applyAll, serviceSpec } from "../../builders.ts";

const job = { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 } as const;
const schedule = {
  cron: "0 3 * * *",
  timezone: "UTC",
  overlap: "forbid",
  isSuspended: false,
} as const;

t.test(
  "findOrphanedServices lists other services, except one-off jobs and stopped ones",
  async (t) => {
    const web = serviceSpec();
    const specs = [
      web,
      serviceSpec({ name: "old" }),
      serviceSpec({ name: "nightly", mode: job, schedule }),
      serviceSpec({ name: "alpine-3f2a91", mode: job }),
      serviceSpec({ name: "halted", isStopped: true }),
      serviceSpec({ name: "elsewhere", namespace: "other" }),
    ];
    const { services } = applyAll([{ kind: "put_services", specs, nowMs: 0 }]);
    const names = ["old", "nightly"].map((name) => `${web.namespace}/${name}`);
    t.strictSame(findOrphanedServices([web], services).toSorted(), names.toSorted());
    t.strictSame(findOrphanedServices([], services), [], "an empty submission has no orphans");
  },
);
