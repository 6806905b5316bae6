import t from "tap";
import type { Change } from "../../../src/api/contract/index.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { rerunFailedJobs } from "../../../src/client/deploy/rerun-failed-jobs.ts";
import { quietSession, serviceView } from "../../cli/views.ts";

t.test(
  "a failed migration runs again only if the deploy includes it and starts no run",
  async (t) => {
    const countRuns = async (changes: readonly Partial<Change>[]) => {
      const routes: string[] = [];
      const client = { call: async (route: string) => void routes.push(route) };
      const failed = [serviceView({ name: "migrate", revision: 2 })];
      await rerunFailedJobs(quietSession(client as unknown as Session["client"]), failed, {
        changes: changes as readonly Change[],
        isDryRun: false,
      });
      return routes.length;
    };
    t.equal(await countRuns([{ name: "migrate", revision: 2 }]), 1);
    t.equal(
      await countRuns([{ name: "migrate", revision: 3 }]),
      0,
      "a new revision runs by itself",
    );
    t.equal(await countRuns([{ name: "web" }]), 0);
  },
);
