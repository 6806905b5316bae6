import t from "tap";
import { containerLabels } from "../../src/agent/runtime/index.ts";
import { sandboxName } from "../../src/agent/runtime/sandbox.ts";
import { taskId } from "../../src/lib/index.ts";
import type { PrestartHook } from "../../src/node/feature.ts";
import { orderPrestartHooks, type PrestartHooks } from "../../src/node/prestart.ts";
import { template } from "../builders.ts";

const request = { taskId: taskId("t1"), name: "web", template: template(), labels: {} };
const { signal } = new AbortController();

function append(step: string): PrestartHook {
  return async (request) => ({ ...request, name: `${request.name} ${step}` });
}

const hooks: PrestartHooks = {
  templates: append("templates"),
  logOrigin: append("log"),
  image: append("image"),
  takeover: append("takeover"),
  volumesFrom: append("volumes-from"),
  volumes: {
    prestart: append("check"),
    sandboxPrestart: append("hold"),
    claimStorage: append("claim"),
    bindPaths: append("bind"),
  },
  fileSync: append("sync"),
  secrets: append("secrets"),
  httpPort: append("port"),
  hostPorts: append("guard"),
  podInputs: (request, bindVolumes, options) => bindVolumes(request, options),
  labelMounts: (request, addMounts, options) => addMounts(request, options),
};

t.test("storage is checked before files are synced, and claimed before it is bound", async (t) => {
  const { name } = await orderPrestartHooks(hooks)(request, { signal });
  t.equal(
    name,
    "web templates log image takeover volumes-from check sync secrets port guard claim bind",
  );
});

t.test("a sandbox only holds its volumes and checks its host ports", async (t) => {
  const labels = { [containerLabels.sandbox]: "0", [containerLabels.container]: sandboxName };
  const { name } = await orderPrestartHooks(hooks)({ ...request, labels }, { signal });
  t.equal(name, "web hold port guard");
});

t.test("a start that a hook refuses claims no storage", async (t) => {
  const claimStorage = t.captureFn(hooks.volumes.claimStorage);
  const prestart = orderPrestartHooks({
    ...hooks,
    volumes: { ...hooks.volumes, claimStorage },
    secrets: () => Promise.reject(new Error("no secret")),
  });
  await t.rejects(prestart(request, { signal }), { message: "no secret" });
  t.equal(claimStorage.calls.length, 0);
});
