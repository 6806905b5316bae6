import t from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import type { Change, ServiceView, TaskView } from "../../../src/api/contract/index.ts";
import { followRollout } from "../../../src/cli/rollout/follow.ts";
import { serviceSpec } from "../../builders.ts";
import { quietSession, serviceView, statusWith, taskView } from "../views.ts";

const monitorMs = 5_000;
const spec = serviceSpec({ update: { ...serviceSpec().update, monitorMs } });
const up = serviceView({ desired: 1, running: 1, updated: 1, version: 7, spec });
const down = { ...up, running: 0, updated: 0 };
const running = taskView({ status: "running", createdAtIndex: 8 });

/** Follows a service with one view per second. `tasksAt` supplies its task. */
async function follow(
  views: readonly ServiceView[],
  tasksAt: (second: number) => TaskView,
  changes: readonly Change[] = [],
) {
  let nowMs = 0;
  const notes: string[] = [];
  const client = createApiClient({
    send: async ({ path }) => ({
      status: 200,
      lines: (async function* () {
        if (path.startsWith("/v1/tasks")) yield JSON.stringify([tasksAt(nowMs / 1_000)]);
        if (path === "/v1/status") yield JSON.stringify(statusWith({ hasQuorum: true }));
        for (const view of path.startsWith("/v1/watch/") ? views : []) {
          yield JSON.stringify([view]);
          nowMs += 1_000;
        }
      })(),
    }),
  });
  const session = quietSession(client, { now: () => nowMs, note: (text) => notes.push(text) });
  const followed = followRollout(session, new Set(["web"]), {
    namespace: "shop",
    isUpdate: true,
    changes,
  });
  const error = await followed.then(
    () => undefined,
    (reason: Error) => reason,
  );
  // The next view has already been requested.
  return { seconds: nowMs / 1_000 - 1, notes: notes.join(""), error };
}

const always = (view: ServiceView) => Array.from({ length: 60 }, () => view);

t.test("a first deployment is watched for the monitor period", async (t) => {
  const { seconds, notes, error } = await follow(always(up), () => running);
  t.equal(error, undefined);
  t.equal(seconds, monitorMs / 1_000);
  t.match(notes, /web: started; monitoring for 5 s …$/m);
});

t.test("a completed task is not watched", async (t) => {
  const over = { ...down, desired: 0, completed: 1 };
  const { notes, error } = await follow(always(over), () => ({ ...running, status: "completed" }));
  t.equal(error, undefined);
  t.notMatch(notes, "monitoring");
});

t.test("a crash within the monitor period restarts the period", async (t) => {
  const views = [up, up, down, ...always(up)];
  const { seconds, error } = await follow(views, () => running);
  t.equal(error, undefined);
  t.equal(seconds, 3 + monitorMs / 1_000);
});

t.test("a crash between polls is detected by the restart count", async (t) => {
  const tasksAt = (second: number) => ({ ...running, restarts: second >= 2 ? 1 : 0 });
  const { seconds, notes, error } = await follow(always(up), tasksAt);
  t.equal(error, undefined);
  t.match(notes, /web\.1 on n1 was restarted$/m);
  t.ok(seconds >= (2 * monitorMs) / 1_000);
});

t.test("a crash loop fails, even if the task is running at every poll", async (t) => {
  const tasksAt = (second: number) => ({ ...running, restarts: Math.floor(second / 2) });
  const { error } = await follow(always(up), tasksAt);
  t.match(error, { code: "failed", message: /^The tasks of web do not stay up\./ });
});

t.test("a version that ran before is not watched again", async (t) => {
  const { seconds } = await follow(always(up), () => ({ ...running, createdAtIndex: 3 }));
  t.equal(seconds, 0);
});

t.test("an unchanged service is watched only if it has not yet proved stable", async (t) => {
  const changes: Change[] = [{ namespace: "shop", name: "web", action: "none", details: [] }];
  const old = { ...running, createdAt: new Date(-60_000).toISOString() };
  const secondsOf = async (task: TaskView, views = always(up)) =>
    (await follow(views, () => task, changes)).seconds;
  t.equal(await secondsOf(old), 0);
  t.equal(await secondsOf(running), 5, "just created");
  t.equal(await secondsOf({ ...old, restarts: 2 }), 5, "it has crashed before");
  t.equal(await secondsOf(old, [down, ...always(up)]), 6, "it only just came up");
});

t.test("starting a service with an anonymous volume prints a warning", async (t) => {
  const warning = /web: has an anonymous volume/;
  t.match(
    (await follow(always(up), () => ({ ...running, hasUnnamedVolumes: true }))).notes,
    warning,
  );
  t.notMatch((await follow(always(up), () => running)).notes, warning);
  for (const [image, isAdvised] of [
    ["web", true],
    ["mysql", false],
  ] as const) {
    const mode = { kind: "replicated", replicas: 1 } as const;
    const view = { ...up, spec: { ...spec, mode, template: { ...spec.template, image } } };
    const { notes } = await follow(always(view), () => ({ ...running, hasUnnamedVolumes: true }));
    t.equal(notes.includes("tmpfs"), isAdvised, "a database is no scratch space");
  }
});
