import t from "tap";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import { serviceKey } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { parseValid } from "../../compose/parse.ts";
import { KubeHarness } from "../kubernetes/harness.ts";

function compile(version: number, services: Record<string, object>): readonly ServiceSpec[] {
  const image = `app:${version}`;
  const entries = Object.entries(services).map(([name, keys]) => [name, { image, ...keys }]);
  const file = { name: "shop", services: Object.fromEntries(entries), volumes: { data: {} } };
  return parseValid(JSON.stringify(file)).services;
}

const put = (specs: readonly ServiceSpec[]) => ({ kind: "put_services", specs, nowMs: 0 }) as const;

function deploy(api: KubeHarness, specs: readonly ServiceSpec[]): void {
  api.cluster.submit(put(specs));
  api.run();
}

function preview(api: KubeHarness, specs: readonly ServiceSpec[]) {
  api.sync();
  return api.deps.deployGate.preview([put(specs)], { author: "local", signal: api.deps.signal });
}

const files = { volumes: ["data:/www:ro"] };

t.test("a deploy names the running services that it stops first, and why", async (t) => {
  await using api = await KubeHarness.start();
  const services = {
    db: { volumes: ["data:/data"] },
    files,
    kept: { image: "kept:1", volumes: ["data:/data"] },
    off: { volumes: ["data:/data"], scale: 0 },
    queue: { deploy: { update_config: { order: "stop-first" } } },
    web: {},
    worker: {
      image: "worker:1",
      depends_on: { db: { condition: "service_started", restart: true } },
    },
  };
  t.notOk((await preview(api, compile(1, services))).stopsFirst, "nothing runs yet");
  deploy(api, compile(1, services));
  t.notOk((await preview(api, compile(1, services))).stopsFirst, "nothing changes");
  t.strictSame(await preview(api, compile(2, services)), {
    stopsFirst:
      "the old tasks of these services stop before the new ones start: db (writes to volume shop_data), queue (has `order: stop-first`), worker (restarts with db)",
    warnings: [],
    protection: [],
  });
});

t.test(
  "a service that only reads a volume starts first, and keeps its tasks from 0.5",
  async (t) => {
    await using api = await KubeHarness.start();
    const specs = compile(1, { files });
    t.equal(specs[0]?.update.order, "start-first");
    const stored = specs.map(({ mayComplete: _addedLater, ...spec }) => ({
      ...spec,
      update: { ...spec.update, order: "stop-first" } as const,
    }));
    for (const services of [specs, stored]) {
      const exported = renderManifestText({ namespace: "shop", services });
      t.strictSame(parseValid(exported).services, services, "an export keeps the order");
    }

    deploy(api, stored);
    const running = api.cluster.running(serviceKey("shop", "files"));
    t.equal(running.length, 1);
    deploy(api, specs);
    t.strictSame(api.cluster.running(serviceKey("shop", "files")), running);
  },
);

t.test("a deploy names a service whose new task fits only in the old one's place", async (t) => {
  await using api = await KubeHarness.start();
  const resources = { reservations: { memory: "5G" } };
  const services = { web: { deploy: { mode: "global", resources } } };
  deploy(api, compile(1, services));
  t.match(await preview(api, compile(2, services)), {
    stopsFirst: /web \(no room for an additional task\)$/,
  });
  const written = { mode: "global", resources, update_config: { order: "start-first" } };
  t.notOk((await preview(api, compile(2, { web: { deploy: written } }))).stopsFirst);
});
