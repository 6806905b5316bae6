import t from "tap";
import { keepUnknownProtection } from "../../../src/features/services/legacy-protection.ts";
import { specForRelease } from "../../../src/features/services/legacy-views.ts";
import { assert } from "../../../src/lib/index.ts";
import { frozenRelease } from "../../../src/model/spec/releases/frozen-releases.ts";
import { checkVersionGates } from "../../../src/model/state/fsm/version-gate.ts";
import { toServices } from "../../parity/workload.ts";
import { KubeHarness } from "../kubernetes/harness.ts";

const open = { host: "a.test", port: 8000 };
const everyone = { ...open, allow: ["0.0.0.0/0", "::/0"] };
const restricted = { ...open, path: "/admin", allow: ["10.0.0.0/8"] };

function put(routes: readonly object[], ports: readonly string[] = []) {
  const specs = toServices({ service: { "x-ingress": routes, ports } });
  return { kind: "put_services", specs, nowMs: 0 } as const;
}

function preview(api: KubeHarness, command: ReturnType<typeof put>) {
  api.sync();
  return api.deps.deployGate.preview([command], { author: "local", signal: api.deps.signal });
}

t.test(
  "a published port that bypasses a restriction is reported, or refused if it is the proxy's",
  async (t) => {
    await using api = await KubeHarness.start();
    const publish = (...ports: string[]) => preview(api, put([restricted], ports));
    t.match((await publish("80:8000")).refusal?.message, /port 80 .* bypasses/);
    t.match((await publish("9000:8000")).warnings.join(), /port 9000 .* bypasses/);
    t.strictSame(await publish("127.0.0.1:9000:8000", "2222:22"), { warnings: [], protection: [] });
  },
);

t.test(
  "removing a restricted route is refused only if an open one takes over its path",
  async (t) => {
    await using api = await KubeHarness.start();
    api.cluster.submit(put([open, restricted]));
    t.match((await preview(api, put([open]))).refusal?.message, "a.test/admin is restricted");
    t.strictSame(await preview(api, put([])), { warnings: [], protection: [] });
  },
);

t.test("removing basic authentication only warns, as earlier releases accept it", async (t) => {
  await using api = await KubeHarness.start();
  api.cluster.submit(put([{ ...open, basic_auth: [`ann:{SHA}${"A".repeat(27)}=`] }]));
  t.strictSame((await preview(api, put([open]))).warnings, [
    "a.test/ is no longer restricted by basic_auth, and is served to everyone.",
  ]);
});

t.test("a route is not opened to the version that an update is to replace", async (t) => {
  await using api = await KubeHarness.start();
  const update = (route: object, service: object) => ({
    ...put([]),
    specs: toServices({ service: { "x-ingress": [route], ...service } }),
  });
  const withLogin = { environment: { LOGIN: "on" } };
  api.cluster.submit(put([restricted]));
  api.run();
  const refusalOf = async (service: object) =>
    (await preview(api, update(everyone, service))).refusal?.message;
  t.match(await refusalOf(withLogin), /would serve the old version/);
  t.equal(await refusalOf({ labels: { "traefik.enable": "false" } }), undefined);
  api.cluster.submit(update(restricted, withLogin));
  t.match(await refusalOf(withLogin), /would serve the old version/, "during the rollout");
  api.run();
  t.equal(await refusalOf(withLogin), undefined);
});

t.test("earlier releases neither see nor remove a restriction", async (t) => {
  await using api = await KubeHarness.start();
  const command = put([{ ...restricted, forward_auth: "http://auth" }]);
  const { state, observations } = api.deps.facts();
  t.match(
    checkVersionGates(command, { state: { ...state, rules: 7 }, observations }),
    /allow-list/,
  );
  api.cluster.submit(command);
  for (const spec of command.specs) {
    const seen = specForRelease(spec, frozenRelease("0.3"));
    assert(seen !== undefined, "0.3 can read the service");
    t.strictSame(seen.ingress[0]?.options, {});
    t.strictSame(
      keepUnknownProtection(api.cluster.state, seen, frozenRelease("0.3")).ingress,
      spec.ingress,
    );
  }
});
