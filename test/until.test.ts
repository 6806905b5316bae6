import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { shortDirectory } from "./e2e/directory.ts";
import { type NodeList, untilMembersReady } from "./e2e/readiness.ts";
import { until, untilValue } from "./until.ts";

const brief = { timeoutMs: 1, pollMs: 1 };

t.test("until returns the first truthy value", async (t) => {
  const values = [undefined, false, "done", "too late"];
  t.equal(await until("a value", () => values.shift(), { pollMs: 1 }), "done");
});

t.test("a timeout shows the condition, the last value and the daemons' logs", async (t) => {
  writeFileSync(join(shortDirectory(t), "n1.log"), "cannot bind port 7946\n");
  const waiting = untilValue(
    "three voters",
    () => ({ voters: 1 }),
    ({ voters }) => voters === 3,
    brief,
  );
  await t.rejects(waiting, {
    message: /three voters/,
    details: /voters: 1.*n1\.log.*cannot bind port 7946/s,
  });
});

t.test("a probe that never returns ends the wait", async (t) => {
  const waiting = until("an answer", () => new Promise(() => undefined), brief);
  await t.rejects(waiting, { message: /an answer \(the last probe did not return\)/ });
});

t.test("a description that fails does not hide the timeout", async (t) => {
  const describe = () => Promise.reject(new Error("the host is off"));
  const waiting = until("a leader", () => false, { ...brief, describe });
  await t.rejects(waiting, { message: /a leader/, details: /the host is off/ });
});

t.test("a cluster is ready only when every member lists the settled cluster", async (t) => {
  const leader = { name: "n1", status: "ready", role: "leader" } as const;
  const second = { name: "n2", status: "ready", role: "voter" } as const;
  const third = { name: "n3", status: "ready", role: "voter" } as const;
  const settled = [leader, second, third];
  const waitWith = (listOfThird: NodeList) =>
    untilMembersReady(
      settled.map(({ name }) => ({
        name,
        listNodes: async () => (name === "n3" ? listOfThird : settled),
      })),
      brief,
    );
  await t.resolves(waitWith(settled));
  await t.rejects(waitWith([]), { message: /is ready/, details: /n3 does not answer/ });
  await t.rejects(waitWith([leader, second, { ...third, role: "learner" }]), {
    message: /is ready/,
    details: /n3 \(ready, learner\)/,
  });
  await t.rejects(waitWith([leader, { ...second, status: "suspect" }, third]), {
    message: /is ready/,
    details: /n2 \(suspect, voter\)/,
  });
});
