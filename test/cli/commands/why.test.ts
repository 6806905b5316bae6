import t from "tap";
import type { JobView, WhyView } from "../../../src/api/contract/index.ts";
import { why } from "../../../src/cli/commands/observe/why.ts";
import { whyAt } from "../../../src/cli/commands/observe/why-at.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { quietSession, serviceView } from "../views.ts";

const view: WhyView = {
  service: "shop/nightly",
  revision: 1,
  index: 7,
  leader: "n1",
  rollout: "",
  tasks: [],
  pending: [],
  nodes: [{ node: "n1", fits: true, message: "0 of this service" }],
  events: [],
  unreachable: [],
};

/** Returns the output of `skein why` for a job that has never run. */
async function explain(job: Pick<JobView, "schedule" | "nextDueAt">): Promise<string> {
  const whole = { ...job, completions: 1, retries: 0, runs: [] };
  const call = async (route: string) => {
    if (route === "listServices") return [serviceView({ name: "nightly", job: whole })];
    return route === "why" ? view : { quorum: { hasQuorum: true } };
  };
  let text = "";
  const print = (more: string) => {
    text += more;
  };
  await why(quietSession({ call } as unknown as Session["client"], { print }), "nightly");
  return text;
}

t.test("why explains that a scheduled job is due later or suspended", async (t) => {
  const timing = { cron: "5 * * * *", timezone: "UTC", overlap: "forbid" } as const;
  const schedule = { ...timing, isSuspended: false };
  t.match(
    await explain({ schedule, nextDueAt: "1970-01-01T00:05:00Z" }),
    /^The next run is at \d\d:\d\d:00, in 5m\.$/m,
  );
  const suspended = { schedule: { ...timing, isSuspended: true }, nextDueAt: null };
  t.match(await explain(suspended), /is suspended\. .*: skein cron resume shop\/nightly$/m);
  t.notMatch(await explain({ schedule: null, nextDueAt: null }), /next run|suspended/);
});

t.test("why --at rejects a time in the future", async (t) => {
  const session = quietSession({} as Session["client"]);
  const refused = { code: "usage", message: /2030-01-01T00:00:00Z" is in the future/ };
  await t.rejects(whyAt(session, "web", "2030-01-01T00:00:00Z"), refused);
});
