import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { parseImageInspection } from "../../../src/agent/runtime/io/image-fingerprint.ts";
import type { ApiClient } from "../../../src/api/client/client.ts";
import { parseManifest } from "../../../src/compose/parse-manifest.ts";
import { startImages } from "../../../src/features/images/io/start-images.ts";
import { startSecrets } from "../../../src/features/secrets/io/start-secrets.ts";
import {
  type PrepareOptions,
  uploadDependencies,
} from "../../../src/features/services/io/deploy/prepare.ts";
import { assert, serviceKey } from "../../../src/lib/index.ts";
import { findValueVersion } from "../../../src/model/state/index.ts";
import { nodeDetail, quietSession, statusWith } from "../../cli/views.ts";
import { virtualCluster } from "../../daemon/virtual-cluster.ts";
import { shortDirectory } from "../../e2e/directory.ts";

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
  const routes: Readonly<Record<string, (request: never) => Promise<unknown>>> = {
    putValue: secrets.handlers.putValue.handle,
    compareBuild: images.handlers.compareBuild.handle,
    offerImage: async () => ({ isThere: true, notices: [] }),
    listNodes: async () => [nodeDetail({ eligibility: "active" })],
    status: async () => ({ ...statusWith({ hasQuorum: true }), version: "0.5.0" }),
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
  async function up(host: Host, flags: Partial<PrepareOptions> = {}): Promise<string> {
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
    const ENGINE_TIME = new Date(startMs + clock.now() - firstMs).toISOString();
    const session = quietSession(client, {
      workingDirectory: join(root, host),
      environment: { PATH: join(root, host), ENGINE_TIME },
      note: (note) => notes.push(note),
    });
    const options = { files, isDryRun: false, registryAuth: false, ...flags };
    const specs = await uploadDependencies(session, parsed.manifest, options);
    const outcome = await submit({ kind: "put_services", specs, nowMs: clock.now() });
    assert(outcome.kind !== "rejected", "the deploy is accepted");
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
  return { state, submit, setPassword, up, readDeployed };
}

const names = Object.keys(hosts) as Host[];
const orders = names.flatMap((first) => {
  const rest = names.filter((name) => name !== first);
  return [rest, rest.toReversed()].map((later) => [first, ...later]);
});

for (const order of orders) {
  t.test(`deploys by ${order.join(", ")} never go back to an older input`, async (t) => {
    const { state, setPassword, up, readDeployed } = await startTeam(t);
    await setPassword(1);
    await setPassword(2);
    const first = findValueVersion(state.get(), { ...secret, version: 1 });
    t.equal(first?.body, undefined, "the first password is erased");
    const newest = { build: 0, password: 2 };
    for (const host of [...order, ...order]) {
      const { build, password } = hosts[host];
      const notes = await up(host);
      t.equal(notes.includes("add --build"), build < newest.build, `${host}: image notice`);
      const isOld = password < newest.password;
      t.equal(notes.includes("add --revert-secrets"), isOld, `${host}: secret notice`);
      newest.build = Math.max(newest.build, build);
      newest.password = Math.max(newest.password, password);
      t.strictSame(readDeployed(), newest, `after ${host}`);
    }
  });
}

t.test("a host that asks for it goes back, and the others then keep its choice", async (t) => {
  const { up, readDeployed } = await startTeam(t);
  await up("desktop");
  await up("ci");
  await up("desktop", { build: true });
  t.strictSame(readDeployed(), { build: 2, password: 2 }, "--build reverts no secret");
  await up("desktop", { revertSecrets: true });
  t.strictSame(readDeployed(), hosts.desktop);
  await up("ci");
  t.strictSame(readDeployed(), hosts.desktop);
});

t.test("after a rollback, the restored file does not bring the failed password back", async (t) => {
  const { up, submit, readDeployed } = await startTeam(t);
  await up("ci");
  await up("laptop");
  await submit({ kind: "roll_back_service", service: web, nowMs: 0 });
  t.equal(await up("ci"), "");
  t.match(readDeployed(), { password: 2 });
  await up("laptop");
  t.match(readDeployed(), { password: 3 }, "the newer one can be tried again");
});

t.test("a password from before cluster version 9 is recognised after it is erased", async (t) => {
  const { state, setPassword, up, readDeployed } = await startTeam(t);
  const { rules } = state.get();
  state.set({ ...state.get(), rules: 8 });
  await setPassword(1);
  t.equal(findValueVersion(state.get(), secret)?.fingerprint, undefined);
  state.set({ ...state.get(), ...(rules && { rules }) });
  await setPassword(2);
  t.match(
    await up("desktop"),
    "keeps version 2, because the file db.txt holds the value of version 1",
  );
  t.match(readDeployed(), { password: 2 });
});
