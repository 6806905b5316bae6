import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { parseImageInspection } from "../../../src/agent/runtime/io/image-fingerprint.ts";
import type { ApiClient } from "../../../src/api/client/client.ts";
import { upKubernetes } from "../../../src/cli/commands/deploy/kubernetes.ts";
import { type DeployOptions, deploy } from "../../../src/client/deploy/deploy.ts";
import { parseManifest } from "../../../src/compose/parse-manifest.ts";
import { startImages } from "../../../src/features/images/io/start-images.ts";
import { openLocalTransport } from "../../../src/features/kubernetes/io/local-transport.ts";
import { startSecrets } from "../../../src/features/secrets/io/start-secrets.ts";
import { assert, serviceKey } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { findValueVersion } from "../../../src/model/state/index.ts";
import { nodeDetail, nothingToTakeOver, quietSession, statusWith } from "../../cli/views.ts";
import { virtualCluster } from "../../daemon/virtual-cluster.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { KubeHarness } from "../../features/kubernetes/harness.ts";

// Two workstations and a CI job deploy one project. A higher number is a newer build or password.
// The cluster has had passwords 1 and 2, and only the laptop has the new password 3.
const hosts = {
  laptop: { build: 1, password: 3 },
  desktop: { build: 2, password: 1 },
  ci: { build: 3, password: 2 },
};
type Host = keyof typeof hosts;

const secret = { kind: "secret", name: "shop_db" } as const;
const web = serviceKey("shop", "web");
const hourMs = 3_600_000;
const startMs = Date.UTC(2026, 0);

const inspect = (build: number) => ({
  Id: `sha256:${build}`,
  Architecture: "amd64",
  Created: new Date(startMs - (10 - build) * hourMs).toISOString(),
  RootFS: { Layers: [`sha256:${build}`] },
});

/** Writes each host's checkout and secret file, and a `docker` that has the host's build. */
function writeCheckouts(root: string): void {
  for (const [host, { build, password }] of Object.entries(hosts)) {
    mkdirSync(join(root, host));
    writeFileSync(join(root, host, "db.txt"), `password-${password}`);
    const script = `#!/bin/sh
case "$1" in
  image) echo '${JSON.stringify([inspect(build)])}' ;;
  info) echo "{\\"SystemTime\\": \\"$ENGINE_TIME\\"}" ;;
esac
`;
    writeFileSync(join(root, host, "docker"), script, { mode: 0o755 });
  }
}
const root = shortDirectory(t);
writeCheckouts(root);

async function startTeam(t: Test) {
  const { open, clock, state, submit, signal } = virtualCluster(t, "a");
  const node = await open("a");
  const secrets = startSecrets(node);
  const images = startImages(node, { pin: async () => undefined, pull: async () => undefined });
  let refuses = false;
  const routes: Readonly<Record<string, (request: never) => Promise<unknown>>> = {
    putValue: secrets.handlers.putValue.handle,
    compareBuild: images.handlers.compareBuild.handle,
    async applyServices({ body }: { body: { services: ServiceSpec[]; dryRun: boolean } }) {
      if (refuses) throw new Error("refused");
      if (body.dryRun) return { changes: [] };
      const outcome = await submit({
        kind: "put_services",
        specs: body.services,
        nowMs: clock.now(),
      });
      assert(outcome.kind !== "rejected", "the deploy is accepted");
      return { changes: [] };
    },
    planTakeover: async () => nothingToTakeOver,
    offerImage: async () => ({ isThere: true, notices: [] }),
    listServices: async () => [...state.get().services.values()],
    listNodes: async () => [nodeDetail({ eligibility: "active" })],
    status: async () => statusWith({ hasQuorum: true }),
  };
  const client = {
    call: (name: string, request: never) => {
      assert(routes[name] !== undefined, `the test serves ${name}`);
      return routes[name](request);
    },
  } as unknown as ApiClient;
  const setPassword = (password: number) =>
    client.call("putValue", {
      params: secret,
      body: { data: btoa(`password-${password}`) },
      signal,
    });
  const firstMs = clock.now();

  /** Deploys as `skein up` does, and returns its notices. */
  async function up(host: string, flags: Partial<DeployOptions> = {}): Promise<string> {
    await clock.advance(1_000);
    const text = JSON.stringify({
      name: "shop",
      services: { web: { build: ".", environment: { CHECKOUT: host }, secrets: ["db"] } },
      secrets: { db: { file: "db.txt" } },
    });
    const files = { files: [{ name: "c.yaml", text }], environment: {} };
    const parsed = parseManifest(files);
    assert(parsed.kind === "valid", "the file is valid");
    const notes: string[] = [];
    const nowMs = startMs + clock.now() - firstMs;
    const ENGINE_TIME = new Date(nowMs).toISOString();
    const session = quietSession(client, {
      workingDirectory: join(root, host),
      environment: { PATH: join(root, host), ENGINE_TIME },
      now: () => nowMs,
      note: (note) => notes.push(note),
    });
    const options = { files, isDryRun: false, registryAuth: false, ...flags };
    await deploy(session, parsed.manifest, options);
    return notes.join("");
  }

  function readDeployed() {
    const template = state.get().services.get(web)?.spec.template;
    const [mount] = template?.values ?? [];
    assert(template !== undefined && mount !== undefined, "web is deployed with its secret");
    const body = findValueVersion(state.get(), mount)?.body;
    assert(body?.kind === "sealed", "the mounted version is stored");
    const content = secrets.keyService.openAsVoter(secret, body).toString();
    return {
      build: [1, 2, 3].find((build) =>
        template.image.includes(parseImageInspection(inspect(build)).fingerprint),
      ),
      password: Number(content.slice("password-".length)),
    };
  }
  const refuseServices = () => {
    refuses = true;
  };
  return { client, state, submit, setPassword, up, readDeployed, refuseServices };
}

const names = Object.keys(hosts) as Host[];
const orders = names.flatMap((first) => {
  const rest = names.filter((name) => name !== first);
  return [rest, rest.toReversed()].map((later) => [first, ...later]);
});

for (const order of orders) {
  t.test(`deploys by ${order.join(", ")} apply all of their inputs, or none`, async (t) => {
    const { state, setPassword, up, readDeployed } = await startTeam(t);
    await setPassword(1);
    await setPassword(2);
    const first = findValueVersion(state.get(), { ...secret, version: 1 });
    t.equal(first?.body, undefined, "the first password is erased");
    let newest = { build: 0, password: 2 };
    for (const host of [...order, ...order]) {
      const { build, password } = hosts[host];
      if (build >= newest.build && password >= newest.password) {
        await up(host);
        newest = hosts[host];
        t.strictSame(readDeployed(), newest, `after ${host}`);
        continue;
      }
      const before = state.get();
      await t.rejects(up(host), build < newest.build ? /add --build/ : /add --revert-secrets/);
      t.equal(state.get(), before, `${host} changes nothing`);
    }
  });
}

t.test("a host that asks for it goes back, and the others must then ask too", async (t) => {
  const { up, readDeployed } = await startTeam(t);
  await up("desktop");
  await up("ci");
  await t.rejects(up("desktop", { build: true }), /add --revert-secrets/);
  await up("desktop", { build: true, revertSecrets: true });
  t.strictSame(readDeployed(), hosts.desktop);
  await t.rejects(up("ci"), /add --build/);
});

t.test("after a rollback, the restored file does not bring the failed password back", async (t) => {
  const { up, submit, readDeployed } = await startTeam(t);
  await up("ci");
  await up("laptop", { build: true });
  await submit({ kind: "roll_back_service", service: web, nowMs: 0 });
  t.equal(await up("ci"), "");
  t.match(readDeployed(), { password: 2 });
  await up("laptop", { build: true });
  t.match(readDeployed(), { password: 3 }, "the newer one can be tried again");
});

t.test(
  "a password that was stored without a fingerprint is recognised after it is erased",
  async (t) => {
    const { state, setPassword, up } = await startTeam(t);
    await setPassword(1);
    const stored = findValueVersion(state.get(), secret);
    t.ok(stored?.fingerprint);
    Reflect.deleteProperty(stored ?? {}, "fingerprint");
    await setPassword(2);
    await t.rejects(up("desktop"), /db.txt holds the value of version 1, which version 2 has/);
  },
);

t.test(
  "up refuses a replaced value of a Kubernetes Secret, but other clients do not",
  async (t) => {
    await using kube = await KubeHarness.start();
    const caller = { grant: { role: "admin" }, author: "", signal: kube.deps.signal } as const;
    using transport = openLocalTransport(kube.deps, caller, { isDryRun: false });
    const call = async (name: string) => (name === "status" ? statusWith({ hasQuorum: true }) : []);
    const manifest = (password: string, host: string) => ({
      apiVersion: "v1",
      kind: "Secret",
      metadata: { name: "db" },
      stringData: { password, host },
    });
    const up = async (object: object, flags = {}) => {
      let output = "";
      const write = (text: string) => {
        output += text;
      };
      const client = { call, transport } as unknown as ApiClient;
      const session = quietSession(client, { note: write, print: write });
      const files = [{ name: "db.yaml", text: JSON.stringify(object) }];
      await upKubernetes(session, { wait: false, ...flags }, { files, names: [] });
      return output;
    };
    const readDeployed = async () => {
      const { data } = await kube.get("Secret", "db");
      return [atob(data.password), atob(data.host)];
    };
    await up(manifest("old", "a"));
    await up(manifest("new", "a"));
    const refusal = /data\[password\]: .* was replaced.* add --revert-secrets/;
    await t.rejects(up(manifest("old", "a"), { dryRun: true }), refusal);
    await t.rejects(up(manifest("old", "b")), refusal);
    t.strictSame(await readDeployed(), ["new", "a"]);
    await up(manifest("old", "b"), { revertSecrets: true });
    t.strictSame(await readDeployed(), ["old", "b"]);
    await kube.apply(manifest("new", "a"));
    t.strictSame(await readDeployed(), ["new", "a"], "as with kubectl");
  },
);

t.test("a deploy that the cluster refuses stores no version of its secret", async (t) => {
  const { state, up, refuseServices } = await startTeam(t);
  await up("ci");
  const before = state.get();
  refuseServices();
  await t.rejects(up("laptop", { build: true }), /refused/);
  t.equal(state.get(), before);
});

t.test("a deploy reports that it has replaced the secret of a certificate", async (t) => {
  const { client } = await startTeam(t);
  const route = { host: "shop.test", port: 80, certificate: "pem", key: "pem" };
  const text = JSON.stringify({
    name: "shop",
    services: { web: { image: "web:1", "x-ingress": [route] } },
    secrets: { pem: { file: "db.txt" } },
  });
  const files = { files: [{ name: "c.yaml", text }], environment: {} };
  const parsed = parseManifest(files);
  assert(parsed.kind === "valid", "the file is valid");
  const up = (host: Host) => {
    const session = quietSession(client, { workingDirectory: join(root, host) });
    return deploy(session, parsed.manifest, { files, isDryRun: false, registryAuth: false });
  };
  await up("desktop");
  t.has(await up("desktop"), { replacesSecrets: false });
  t.has(await up("ci"), { replacesSecrets: true });
});
