import { execFileSync } from "node:child_process";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { parseImageInspection } from "../../../src/agent/runtime/io/image-fingerprint.ts";
import type { ApiClient } from "../../../src/api/client/client.ts";
import { upKubernetes } from "../../../src/cli/commands/deploy/kubernetes.ts";
import { type PrepareOptions, uploadDependencies } from "../../../src/client/deploy/prepare.ts";
import { parseManifest } from "../../../src/compose/parse-manifest.ts";
import { startImages } from "../../../src/features/images/io/start-images.ts";
import { openLocalTransport } from "../../../src/features/kubernetes/io/local-transport.ts";
import { startSecrets } from "../../../src/features/secrets/io/start-secrets.ts";
import { assert, serviceKey } from "../../../src/lib/index.ts";
import { findValueVersion } from "../../../src/model/state/index.ts";
import { nodeDetail, quietSession, statusWith } from "../../cli/views.ts";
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
  const routes: Readonly<Record<string, (request: never) => Promise<unknown>>> = {
    putValue: secrets.handlers.putValue.handle,
    compareBuild: images.handlers.compareBuild.handle,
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
  async function up(host: string, flags: Partial<PrepareOptions> = {}): Promise<string> {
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

t.test(
  "a password that was stored without a fingerprint is recognised after it is erased",
  async (t) => {
    const { state, setPassword, up, readDeployed } = await startTeam(t);
    await setPassword(1);
    const stored = findValueVersion(state.get(), secret);
    t.ok(stored?.fingerprint);
    Reflect.deleteProperty(stored ?? {}, "fingerprint");
    await setPassword(2);
    t.match(
      await up("desktop"),
      "keeps version 2, because the file db.txt holds the value of version 1",
    );
    t.match(readDeployed(), { password: 2 });
  },
);

t.test("up keeps a rotated value of a Kubernetes Secret, but other clients do not", async (t) => {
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
  const warning = /data\[password\]: keeps the deployed value.* add --revert-secrets/;
  const plan = await up(manifest("old", "a"), { dryRun: true });
  t.match(plan, warning);
  t.match(plan, "unchanged Secret default/db");
  t.match(await up(manifest("old", "b")), warning);
  t.strictSame(await readDeployed(), ["new", "b"], "the other change is deployed");
  t.notMatch(await up(manifest("old", "b"), { revertSecrets: true }), warning);
  t.strictSame(await readDeployed(), ["old", "b"]);
  await kube.apply(manifest("new", "a"));
  t.strictSame(await readDeployed(), ["new", "a"], "as with kubectl");
});

const gitProgram = execFileSync("sh", ["-c", "command -v git"], { encoding: "utf8" }).trim();

/** Runs Git in a host's folder, at a time before the first deploy. */
function git(host: string, hoursAgo: number, ...args: string[]): void {
  const env = {
    PATH: process.env["PATH"],
    GIT_CONFIG_NOSYSTEM: "1",
    GIT_COMMITTER_DATE: new Date(startMs - hoursAgo * hourMs).toISOString(),
  };
  const identity = ["-c", "user.name=test", "-c", "user.email=test@example.com"];
  execFileSync(gitProgram, [...identity, ...args], { cwd: join(root, host), env, stdio: "pipe" });
}

/** Changes the code, whose build is the number that it holds. */
function editCode(host: string, build: number): void {
  writeFileSync(join(root, host, "code"), `${build}\n`);
}

function commitCode(host: string, build: number, hoursAgo: number): void {
  editCode(host, build);
  git(host, hoursAgo, "add", "code");
  git(host, hoursAgo, "commit", "--message", `build ${build}`);
}

// The branch `v1` ends three days ago, `v2` a day later, and `v3` yesterday.
git(".", 72, "init", "origin");
for (const build of [1, 2, 3]) {
  commitCode("origin", build, (4 - build) * 24);
  git("origin", 24, "branch", `v${build}`);
}

type CloneOptions = {
  readonly flags?: readonly string[];
  readonly hasGit?: boolean;
  /** Whether the engine has an image of the branch, which was built just before the first deploy. */
  readonly isBuilt?: boolean;
};
let cloneCount = 0;

/** Makes a host with a checkout. Without `isBuilt`, each of its deploys has to build. */
function clone(build: number, { flags = [], hasGit = true, isBuilt }: CloneOptions = {}): string {
  const host = `clone-${++cloneCount}`;
  git(".", 12, "clone", `--branch=v${build}`, ...flags, `file://${join(root, "origin")}`, host);
  const folder = join(root, host);
  writeFileSync(join(folder, "db.txt"), "password-1");
  if (hasGit) symlinkSync(gitProgram, join(folder, "git"));
  const Metadata = { LastTagTime: new Date(startMs - 1_000).toISOString() };
  const inspections = [1, 2, 3].map(
    (each) => `${each}) echo '${JSON.stringify([{ ...inspect(each), Metadata }])}' ;;`,
  );
  const script = `#!/bin/sh
case "$1" in
  buildx) read built < code; echo "$built" > image ;;
  info) echo "{\\"SystemTime\\": \\"$ENGINE_TIME\\"}" ;;
  image)
    read built < image
    ${isBuilt ? "" : ": > image"}
    case "$built" in
      ${inspections.join("\n")}
      *) echo "No such image" >&2; exit 1 ;;
    esac ;;
esac
`;
  writeFileSync(join(folder, "docker"), script, { mode: 0o755 });
  writeFileSync(join(folder, "image"), isBuilt ? `${build}\n` : "");
  return host;
}

t.test(
  "in any order, new builds of three checkouts never go back to an older commit",
  async (t) => {
    // Neither workstation has fetched a later commit, and the CI job has no history.
    const flags = ["--single-branch"];
    const checkouts = {
      laptop: clone(1, { flags }),
      desktop: clone(2, { flags }),
      ci: clone(3, { flags: ["--depth=1"] }),
    };
    for (const order of orders) {
      const { up, readDeployed } = await startTeam(t);
      let newest = 0;
      for (const host of order) {
        const { build } = hosts[host];
        const notes = await up(checkouts[host], host === "ci" ? { build: true } : {});
        const notice = /is from an older commit \(\w{7} of 2025-12-\d\d, against .* add --build/;
        t.equal(notice.test(notes), build < newest, `notice for ${host} of ${order}`);
        newest = Math.max(newest, build);
        t.equal(readDeployed().build, newest, `after ${host} of ${order}`);
      }
    }
  },
);

t.test("a recent `skein build` counts as the commit that was checked out then", async (t) => {
  const { up, readDeployed } = await startTeam(t);
  await up(clone(3, { isBuilt: true }));
  const old = clone(1, { isBuilt: true });
  t.match(await up(old), "is from an older commit");
  git(old, 0, "merge", "origin/v3");
  t.match(await up(old), "is from an older commit", "pulling does not renew the image");
  t.equal(readDeployed().build, 3);
});

t.test("what a new build does to a deployed commit", async (t) => {
  const cases = [
    { name: "--build on an old commit", host: clone(1), flags: { build: true }, runs: 1 },
    { name: "an old commit without the git program", host: clone(1, { hasGit: false }), runs: 1 },
    { name: "an old shallow clone", host: clone(1, { flags: ["--depth=1"] }), runs: 2 },
    { name: "edits on the deployed commit", host: clone(2), edit: 3, runs: 3 },
    { name: "edits on an old commit", host: clone(1), edit: 3, runs: 2 },
    { name: "a feature branch with later work", host: clone(1), commitHoursAgo: 1, runs: 3 },
    {
      name: "a feature branch with only earlier work",
      host: clone(1),
      commitHoursAgo: 60,
      runs: 2,
    },
    { name: "a descendant with a wrong date", host: clone(2), commitHoursAgo: 60, runs: 3 },
  ];
  const deployer = clone(2);
  for (const { name, host, flags, edit, commitHoursAgo, runs } of cases) {
    const { up, readDeployed } = await startTeam(t);
    await up(deployer);
    if (edit !== undefined) editCode(host, edit);
    if (commitHoursAgo !== undefined) commitCode(host, 3, commitHoursAgo);
    await up(host, flags);
    t.equal(readDeployed().build, runs, name);
  }
});
