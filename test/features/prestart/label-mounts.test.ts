import t from "tap";
import { labelOwnMounts } from "../../../src/features/prestart/io/label-mounts.ts";
import { silentLogger, taskId } from "../../../src/lib/index.ts";
import type { MountSpec } from "../../../src/model/spec/index.ts";
import { template } from "../../builders.ts";

const options = { signal: new AbortController().signal };

function mount(kind: MountSpec["kind"], source: string, target: string): MountSpec {
  return { kind, source, target, readOnly: false };
}

function requestWith(mounts: MountSpec[]) {
  return { taskId: taskId("t1"), name: "web", labels: {}, template: template({ mounts }) };
}

const planned = requestWith([
  mount("scratch", "cache", "/cache"),
  { ...mount("volume", "shop_site", "/site"), delivery: { path: "./site", pieces: [] } },
  mount("volume", "shop_data", "/data"),
  mount("bind", "/etc", "/host"),
  { ...mount("bind", "/etc", "/part"), subpath: "ssl" },
]);
const prepared = requestWith([
  mount("bind", "/own/scratch", "/cache"),
  mount("bind", "/own/synced", "/site"),
  mount("bind", "/own/secret", "/run/secrets/db"),
  mount("volume", "shop_data", "/data"),
  mount("bind", "/etc", "/host"),
  mount("bind", "/own/mount-point-of-etc-ssl", "/part"),
]);

t.test("what Skein has created is labeled, and no part of a host path", async (t) => {
  const labeled: string[] = [];
  const hook = labelOwnMounts(silentLogger, async (paths) => void labeled.push(...paths));
  await hook(planned, async () => prepared, options);
  t.strictSame(labeled, ["/own/scratch", "/own/synced", "/own/secret"]);
});

t.test("a container starts although labeling fails", async (t) => {
  const hook = labelOwnMounts(silentLogger, () => Promise.reject(new Error("not supported")));
  t.equal(await hook(planned, async () => prepared, options), prepared);
});
