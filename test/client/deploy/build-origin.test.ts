import { execFileSync } from "node:child_process";
import { appendFileSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { parseImageInspection } from "../../../src/agent/runtime/io/image-fingerprint.ts";
import type { ApiClient } from "../../../src/api/client/client.ts";
import { build } from "../../../src/cli/commands/images/build.ts";
import { loadManifestFiles, readManifest } from "../../../src/cli/project/manifest-files.ts";
import { type PrepareOptions, uploadDependencies } from "../../../src/client/deploy/prepare.ts";
import { assert } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { nodeDetail, quietSession, statusWith } from "../../cli/views.ts";

const versions = ["first", "released", "untested"];
const inspect = (version: string) => ({
  Id: `sha256:${version}`,
  Architecture: "amd64",
  RootFS: { Layers: [`sha256:${version}`] },
});

/** An engine with one image name. A build holds the text of `version`, and has a later tag time. */
const docker = `#!/bin/sh
engine=$(dirname "$0")
case "$1 $2" in
  "buildx build") cat version > "$engine/image"; echo >> "$engine/builds" ;;
  info*) echo '{"SystemTime": "2026-01-01T01:00:00Z"}' ;;
  image*)
    [ -e "$engine/image" ] || { echo "No such image" >&2; exit 1; }
    printf '[${JSON.stringify({ ...inspect("%s"), Metadata: { LastTagTime: "2026-01-01T00:%02d:00Z" } })}]' \\
      $(cat "$engine/image" "$engine/image") $(cat "$engine/builds" "$engine/tags" | wc -l) ;;
esac
`;

const file = `services:
  web: {build: {context: ., args: {MODE: "\${MODE:-}"}}, image: web, pull_policy: never}`;

type Deploy = Partial<PrepareOptions> & {
  readonly variables?: Readonly<Record<string, string>>;
  readonly cluster?: string;
};

/** A folder at the version `released`, whose file names the image that it builds. */
function openProject(t: Test, { hasGit = true } = {}) {
  const root = t.testdir({ engine: { tags: "" }, shop: { "compose.yaml": file } });
  const [engine, folder] = [join(root, "engine"), join(root, "shop")];
  writeFileSync(join(engine, "docker"), docker, { mode: 0o755 });
  const environment = {
    PATH: `${engine}:${process.env["PATH"]}`,
    HOME: join(root, "home"),
    GIT_CONFIG_NOSYSTEM: "1",
    // The test's own directory lies in a checkout.
    GIT_CEILING_DIRECTORIES: root,
  };
  const run = (program: string, ...args: string[]) =>
    execFileSync(program, args, { cwd: folder, env: environment, stdio: "pipe" });
  const edit = (version: string) => writeFileSync(join(folder, "version"), `${version}\n`);
  const commit = (version: string) => {
    edit(version);
    run("git", "add", ".");
    run("git", "-c", "user.name=t", "-c", "user.email=t@example.com", "commit", "-m", version);
  };
  edit("released");
  if (hasGit) {
    run("git", "init", "--initial-branch=main");
    commit("released");
  }

  const deployed = new Map<string, ServiceSpec>();
  const notes: string[] = [];
  const openSession = (namespace: string | undefined, { variables, cluster = "a" }: Deploy) => {
    const routes: Readonly<Record<string, unknown>> = {
      status: { ...statusWith({ hasQuorum: true }), clusterId: cluster },
      listNodes: [nodeDetail({ eligibility: "active" })],
      listServices: [...deployed]
        .filter(([key]) => key.startsWith(`${cluster}/`))
        .map(([, spec]) => ({ spec })),
      compareBuild: { newer: null, commits: [] },
      offerImage: { isThere: true, notices: [] },
    };
    const call = async (name: string) => {
      assert(name in routes, `the test serves ${name}`);
      // A node that shares the engine gives the image a tag of its own.
      if (name === "offerImage") appendFileSync(join(engine, "tags"), "\n");
      return routes[name];
    };
    notes.length = 0;
    return quietSession({ call } as unknown as ApiClient, {
      namespace,
      workingDirectory: folder,
      environment: { ...environment, ...variables },
      note: (text) => notes.push(text),
    });
  };

  /** Deploys as `skein up -n NAMESPACE` does, and returns the version that it submits. */
  async function up(namespace: string, flags: Deploy = {}) {
    const session = openSession(namespace, flags);
    const files = await loadManifestFiles(session, {});
    const options = { files, isDryRun: false, registryAuth: false, ...flags };
    const {
      services: [spec],
    } = await uploadDependencies(session, readManifest(session, {}, files), options);
    assert(spec !== undefined, "the file has a service");
    if (!options.isDryRun) deployed.set(`${flags.cluster ?? "a"}/${namespace}`, spec);
    return versions.find((each) =>
      spec.template.image.includes(parseImageInspection(inspect(each)).fingerprint),
    );
  }

  return {
    up,
    edit,
    commit,
    run,
    /** Runs `act` on a branch with the version `untested`, and returns to the main branch. */
    onBranch: async (act: () => Promise<unknown>) => {
      run("git", "checkout", "-B", "feature");
      commit("untested");
      await act();
      run("git", "checkout", "main");
    },
    build: (namespace?: string) => build(openSession(namespace, {}), [], {}),
    forget: () => rmSync(environment.HOME, { recursive: true }),
    notes: () => notes.join(""),
    countBuilds: () =>
      existsSync(join(engine, "builds")) ? readFileSync(join(engine, "builds")).length : 0,
  };
}

t.test("production refuses the image of a branch that was built for staging", async (t) => {
  const { up, onBranch, notes, countBuilds } = openProject(t);
  await up("prod");
  await onBranch(() => up("staging", { build: true }));
  for (const flags of [{ isDryRun: true }, { build: false }, {}])
    await t.rejects(up("prod", flags), /built for staging, from commit \w{7}\. .*--build/);
  t.equal(await up("staging"), "untested");
  t.equal(notes(), "");
  t.equal(countBuilds(), 2);
  t.equal(await up("prod", { build: true }), "released");
});

t.test("the first deploy of the second namespace builds its own image", async (t) => {
  const { up, onBranch, notes, run } = openProject(t);
  await onBranch(() => up("staging"));
  t.equal(await up("prod", { isDryRun: true }), undefined);
  t.match(notes(), "web would be built");
  await t.rejects(up("prod", { build: false }), { message: /built for staging.* --no-build/ });
  t.equal(await up("prod"), "released");
  run("git", "checkout", "feature");
  await t.rejects(up("staging"), /built for prod/, "staging does not get production's in turn");
});

t.test("a build of the checked-out commit is deployed to both namespaces", async (t) => {
  const { up, commit, countBuilds } = openProject(t);
  await up("prod");
  commit("untested");
  await up("staging", { build: true });
  t.equal(await up("prod"), "untested");
  t.equal(countBuilds(), 2);
});

t.test("a build that may differ from the commit stays in its namespace", async (t) => {
  const cases = [
    { reason: "with uncommitted changes", hasGit: true },
    { reason: "outside Git", hasGit: false },
    { reason: "with other build settings", hasGit: true, variables: { MODE: "debug" } },
  ];
  for (const { reason, hasGit, variables } of cases) {
    await t.test(reason, async (t) => {
      const { up, edit, commit } = openProject(t, { hasGit });
      await up("prod");
      if (variables === undefined) edit("untested");
      else commit("untested");
      await up("staging", { build: true, ...(variables && { variables }) });
      await t.rejects(up("prod"), new RegExp(`was built for staging, ${reason}`));
    });
  }
});

t.test("a namespace of the same name in another cluster is another namespace", async (t) => {
  const { up, onBranch } = openProject(t);
  await up("shop");
  await onBranch(() => up("shop", { build: true, cluster: "b" }));
  await t.rejects(up("shop"), /was built for shop in another cluster/);
});

t.test("`build -n` builds for that namespace, even if nothing deploys it", async (t) => {
  const { up, onBranch, build } = openProject(t);
  await up("prod");
  await onBranch(() => build("staging"));
  await t.rejects(up("prod"), /built for staging/);
  t.equal(await up("staging"), "untested");
});

t.test(
  "an image that was built for no namespace goes to all, until the commit changes",
  async (t) => {
    const { up, edit, onBranch, build, run, countBuilds } = openProject(t);
    edit("first");
    await build();
    t.equal(await up("staging"), "first");
    t.equal(await up("prod", { build: false }), "first");
    t.equal(countBuilds(), 1);
    await onBranch(async () => {
      run("docker", "buildx", "build");
      t.equal(await up("staging"), "untested");
    });
    await t.rejects(up("prod"), /built for staging, from commit/);
  },
);

t.test("without a record, an image that only another namespace runs is built again", async (t) => {
  const { up, onBranch, forget, notes } = openProject(t);
  await up("prod");
  await onBranch(() => up("staging", { build: true }));
  forget();
  t.equal(await up("prod"), "released");
  t.match(notes(), "needs a build, because the local web is that of staging");
});

t.test("after the user builds the merged branch again, production gets it", async (t) => {
  for (const flags of [{}, { build: false }]) {
    await t.test(JSON.stringify(flags), async (t) => {
      const { up, onBranch, run, commit } = openProject(t);
      await up("prod");
      await onBranch(() => up("staging", { build: true }));
      commit("first");
      commit("untested");
      run("docker", "buildx", "build");
      t.equal(await up("prod", flags), "untested");
    });
  }
});
