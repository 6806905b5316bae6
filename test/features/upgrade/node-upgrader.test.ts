import { execFileSync, spawnSync } from "node:child_process";
import {
  chmodSync,
  chownSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import t, { type Test } from "tap";
import { pack } from "tar-stream";
import { root } from "../../../scripts/run.ts";
import { NodeUpgrader } from "../../../src/features/upgrade/io/node-upgrader.ts";
import { chooseVersion } from "../../../src/features/upgrade/io/select-version.ts";
import { VersionStore } from "../../../src/features/upgrade/io/version-store.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { until } from "../../until.ts";

const manifest = (version: string, maxSupported = 3) =>
  JSON.stringify({ name: "skein", version, skein: { rules: maxSupported } });
const reportsHealthy = `echo '{"kind":"well","rulesInForce":3}' >&3; exec sleep 600`;

async function tarball(files: Readonly<Record<string, string>>): Promise<Buffer> {
  const archive = pack();
  for (const [path, text] of Object.entries(files))
    archive.entry({ name: `package/${path}` }, text);
  archive.finalize();
  return gzipSync(await buffer(archive));
}

/** A node with version 1 installed. Offered versions bring a shell script as their "Node.js". */
function createNode(t: Test, clusterVersion = () => 2) {
  const home = shortDirectory(t);
  const [installed, data] = [join(home, "1"), join(home, ".local/share/skein")];
  cpSync(join(root, "bin"), join(installed, "bin"), { recursive: true });
  writeFileSync(join(installed, "package.json"), manifest("1"));
  const versions = new VersionStore(data, installed);
  let tarballs: Record<string, Buffer> = {};
  const upgrader = new NodeUpgrader({
    versions,
    read: ({ digest }) => [tarballs[digest] ?? Buffer.of()],
    clusterVersion,
    restart: async () => undefined,
  });
  const clock = new VirtualClock();
  const launch = () => chooseVersion(versions, { args: ["daemon"], clock, note: () => undefined });
  const offer = async (name: string, daemon: string, files = {}, watchMs = 0) => {
    const program = '#!/bin/sh\nexec "$(dirname "$0")"/../node_modules/*/bin/node "$@"';
    tarballs = {
      skein: await tarball({ "package.json": manifest(name), "bin/skein": program, ...files }),
      node: await tarball({
        "bin/node": `#!/bin/sh\n[ "$1" = daemon ] || exec echo ${name}\n${daemon}`,
      }),
    };
    await upgrader.handle({
      kind: "stage",
      parcel: { name, package: { digest: "skein", size: 0 }, node: { digest: "node", size: 0 } },
    });
    await upgrader.handle({ kind: "switch", name, round: 1, watchMs });
  };
  return { home, data, installed, versions, upgrader, clock, launch, offer };
}

t.test(
  "a verified version is selected until it is rolled back or another is installed",
  async (t) => {
    const { installed, versions, upgrader, launch, offer } = createNode(t);
    const names = ["2", "3", "4", "5"].map((name) => `${name}+1a2b3c4d`);
    for (const name of names) {
      await offer(name, reportsHealthy);
      t.equal(await launch(), join(versions.directory, name));
    }
    t.strictSame(versions.staged(), names.slice(1));
    await upgrader.handle({ kind: "back", watchMs: 0 });
    t.equal(await launch(), join(versions.directory, "4+1a2b3c4d"));
    await t.rejects(upgrader.handle({ kind: "back", watchMs: 0 }), /no upgrade to roll back/);
    writeFileSync(join(installed, "package.json"), manifest("9"));
    t.equal(await launch(), installed);
  },
);

t.test("a crash, a hang and a power loss each revert to the previous version", async (t) => {
  const { installed, versions, upgrader, clock, launch, offer } = createNode(t);
  await offer("2", "exit 3");
  t.equal(await launch(), installed);
  t.equal(upgrader.status().failure, "it exited with status 3");

  await offer("3", "trap '' TERM; exec sleep 600");
  const launching = launch();
  const midway = versions.read();
  await clock.advance(40_000);
  t.equal(await launching, installed);
  t.match(upgrader.status().failure, /did not rejoin the cluster within 30 s/);

  versions.write(midway);
  t.equal(await launch(), installed);
  t.match(upgrader.status().failure, /went down during verification/);
});

t.test(
  "a hang after startup fails verification in 20 s, however long the watch period",
  async (t) => {
    const { home, installed, upgrader, clock, launch, offer } = createNode(t);
    const messages = `printf '{"kind":"started"}\\n{"kind":"alive"}\\n' >&3`;
    await offer("2", `${messages}; touch ${home}/ready; exec sleep 600`, {}, 3_600_000);
    const launching = launch();
    await until("the messages are sent", () => existsSync(join(home, "ready")), { pollMs: 5 });
    // Two event loop turns drain the pipe.
    await sleep(1).then(() => sleep(1));
    await clock.advance(27_000);
    t.equal(await launching, installed);
    t.equal(upgrader.status().failure, "it stopped responding");
  },
);

t.test("pruning keeps directories that no upgrade created", async (t) => {
  const { versions, offer } = createNode(t);
  const others = ["0.3.0", "1+1a2b3c4d", "draft-letter", "photos"];
  for (const name of [...others, "skein-draft-a1B2c3"])
    mkdirSync(join(versions.directory, name), { recursive: true, mode: 0o700 });
  writeFileSync(join(versions.directory, "0.3.0/package.json"), manifest("0.3.0"));
  await offer("2", reportsHealthy);
  t.strictSame(readdirSync(versions.directory).sort(), [...others, "2", "state.json"].sort());
});

const asRoot = { skip: process.getuid?.() !== 0 && "needs root" };

t.test(
  "a directory that other users can modify is rejected before any change",
  { ...asRoot },
  async (t) => {
    const { home, data, versions, upgrader, offer } = createNode(t);
    mkdirSync(data, { recursive: true, mode: 0o700 });
    chownSync(data, 4711, 4711);
    await t.rejects(offer("2", reportsHealthy), /skein belongs to user 4711/);
    t.strictSame(readdirSync(data), []);
    chownSync(data, 0, 0);
    await offer("2", reportsHealthy);
    const inside = ["", "state.json", "2"].map((name) => join(versions.directory, name));
    for (const path of [home, data, ...inside]) {
      const { mode } = statSync(path);
      for (const bit of [0o020, 0o002]) {
        chmodSync(path, mode | bit);
        await t.rejects(upgrader.handle({ kind: "switch", name: "2", round: 1, watchMs: 0 }), {
          message: new RegExp(`: ${RegExp.escape(path)} is writable by other users`),
        });
      }
      chmodSync(path, mode);
    }
  },
);

t.test("no daemon is launched from such a directory until its permissions are fixed", async (t) => {
  const { data, installed, versions, launch, offer } = createNode(t);
  await offer("2", `[ -z "$SKEIN_TRIAL_1" ] && exec echo upgraded\n${reportsHealthy}`);
  await launch();
  const module = JSON.stringify(join(root, "src/features/upgrade/io/launch-daemon.ts"));
  const code = `await (await import(${module})).launchDaemon(process.argv[1], ["daemon"])`;
  const env = { ...process.env, SKEIN_DATA_DIR: data };
  const start = () =>
    spawnSync(process.execPath, ["-e", code, installed], { env, encoding: "utf8" });
  chmodSync(versions.directory, 0o777);
  t.match(
    start(),
    { status: 1, stdout: /^$/, stderr: /writable by other users/ },
    "status 1 lets systemd retry",
  );
  chmodSync(versions.directory, 0o700);
  chmodSync(data, 0o775);
  t.match(
    start(),
    { status: 0, stdout: "upgraded" },
    "the launcher fixes the data directory's mode itself",
  );
});

t.test("an unusable package leaves no files behind", async (t) => {
  const { versions, offer } = createNode(t);
  await t.rejects(
    offer("2", "", { "bin/skein": "#!/bin/sh\necho boom >&2; exit 1" }),
    /--version failed \(boom\)/,
  );
  await t.rejects(offer("2", "", { "../beside": "" }), /escapes the package/);
  await t.rejects(offer("2", "", { "package.json": "{}" }), /not Skein's/);
  t.strictSame(readdirSync(versions.directory), []);
});

t.test("the upgrade lock excludes others until it is released or expires", async (t) => {
  const { versions, upgrader } = createNode(t);
  const claim = (run: string) => upgrader.handle({ kind: "claim", run, by: run });
  await claim("ann");
  await upgrader.handle({ kind: "release", run: "bob" });
  await t.rejects(claim("bob"), /in progress, started by ann/);
  await upgrader.handle({ kind: "release", run: "ann" });
  await claim("bob");
  utimesSync(join(versions.directory, "claim"), 0, 0);
  await t.resolves(claim("ann"));
});

t.test(
  "the CLI delegates to the upgraded version, unless another user can modify its directory",
  { ...asRoot },
  async (t) => {
    const { home, data, installed, versions, launch, offer } = createNode(t);
    await offer("2", reportsHealthy);
    await launch();
    versions.finalize();
    let env: NodeJS.ProcessEnv = { ...process.env, HOME: home };
    const cliVersion = () =>
      execFileSync(join(installed, "bin/skein"), ["-V"], { env, stdio: "pipe" }).toString();
    t.equal(cliVersion(), "2\n");
    env = { ...process.env, HOME: installed, SKEIN_DATA_DIR: data };
    t.equal(cliVersion(), "2\n", "also with a custom data directory");
    for (const path of [data, versions.directory, join(versions.directory, "2")]) {
      chmodSync(path, 0o770);
      t.throws(cliVersion, /installed without being built/);
      chmodSync(path, 0o700);
    }
    chownSync(data, 4711, 4711);
    t.throws(cliVersion, /installed without being built/);
  },
);

t.test("verification runs at the cluster version of the previous package", async (t) => {
  const { home, upgrader, launch, offer } = createNode(t);
  const daemon = `echo "$SKEIN_TRIAL_1" >${home}/terms; ${reportsHealthy}`;
  await offer("2", daemon, { "package.json": manifest("2", 8) }, 1_234);
  await launch();
  t.strictSame(JSON.parse(readFileSync(join(home, "terms"), "utf8")), { watchMs: 1_234, rules: 3 });
  t.has(upgrader.status(), { current: { name: "2", rules: 8 }, previous: { name: "1", rules: 3 } });
});

t.test("this release fails the verification of one before 0.6", async (t) => {
  const { data, installed, upgrader, launch, offer } = createNode(t);
  await offer("2", `exec ${root}/bin/skein daemon --data-dir ${data} --runtime process`);
  t.equal(await launch(), installed);
  t.match(upgrader.status().failure, /^a rolling upgrade needs Skein 0\.6 .* Either .* Or stop /);
  t.strictSame(readdirSync(data), ["versions"], "it has not opened the node's data");
});

t.test(
  "a node does not roll back to a package that lacks the current cluster version",
  async (t) => {
    const { upgrader, launch, offer } = createNode(t, () => 4);
    await offer("2", reportsHealthy, { "package.json": manifest("2", 8) });
    await launch();
    await t.rejects(
      upgrader.handle({ kind: "back", watchMs: 0 }),
      /versions up to 3.*in version 4/,
    );
  },
);
