import t from "tap";
import { findMovedTagNotices } from "../../../src/features/images/moved-tags.ts";
import { nodeId, taskId } from "../../../src/lib/index.ts";
import { type NodeReport, noObservations } from "../../../src/model/state/index.ts";
import { applyAll, clusterOf, serviceSpec, task, template, updateTasks } from "../../builders.ts";

const old = `hub/web:1@sha256:${"a".repeat(64)}`;
const now = `hub/web:1@sha256:${"b".repeat(64)}`;

type Scenario = {
  /** The running image; `named` is the one in the Compose file. */
  readonly runs: string;
  readonly named: string;
  readonly isCreatedFrom?: boolean;
  readonly hasTask?: boolean;
};

/** Returns the notices for redeploying a service whose container `c1` runs on this node. */
async function noticesOf({ runs, named, isCreatedFrom = false, hasTask = true }: Scenario) {
  const spec = (image: string) => serviceSpec({ template: template({ image }) });
  const state = applyAll(
    [
      { kind: "put_services", specs: [spec(runs)], nowMs: 0 },
      ...(hasTask ? [updateTasks({ create: [task()] })] : []),
    ],
    clusterOf("n1"),
  );
  const status = { taskId: taskId("t1"), containerId: "c1", phase: "running" };
  const reports = new Map([[nodeId("n1"), { tasks: [status] } as unknown as NodeReport]]);
  const kept = named === "app:2" ? named : runs;
  return await findMovedTagNotices([spec(named)], [spec(kept)], {
    facts: { self: nodeId("n1"), state, observations: { ...noObservations, reports } },
    pin: async (image) => (image === "hub/web:1" ? now : undefined),
    isCreatedFrom: async (containerId) => containerId !== "c1" || isCreatedFrom,
    signal: new AbortController().signal,
  });
}

t.test(
  "redeploying an unchanged service reports that its tag points to another image",
  async (t) => {
    t.strictSame(await noticesOf({ runs: "app:latest", named: "app:latest" }), [
      "On n1, the tag app:latest points to a different image than shop/web runs. To run the new image: skein restart shop/web",
    ]);
    t.strictSame(await noticesOf({ runs: "/srv/app", named: "/srv/app" }), [
      "On n1, /srv/app has changed since shop/web was started. To run the new version: skein restart shop/web",
    ]);
    t.strictSame(await noticesOf({ runs: old, named: "hub/web:1" }), [
      `On n1, the tag hub/web:1 points to a different image than shop/web runs. To run the new image, use this reference in the Compose file: ${now}`,
    ]);
    t.strictSame(await noticesOf({ runs: old.replace("web", "api"), named: "hub/api:1" }), [
      "On n1, the tag hub/api:1 points to a different image than shop/web runs. To run the new image, give it a unique tag and use that in the Compose file.",
    ]);
  },
);

t.test(
  "there is no notice if the tag is unchanged, a digest is given, or new containers start anyway",
  async (t) => {
    t.strictSame(await noticesOf({ runs: "app:1", named: "app:1", isCreatedFrom: true }), []);
    t.strictSame(await noticesOf({ runs: old, named: "hub/web:1", isCreatedFrom: true }), []);
    t.strictSame(await noticesOf({ runs: old, named: old }), []);
    t.strictSame(await noticesOf({ runs: "app:1", named: "app:2" }), []);
    t.strictSame(await noticesOf({ runs: "app:1", named: "app:1", hasTask: false }), []);
  },
);
