import { execFileSync } from "node:child_process";
import { chownSync, cpSync, readdirSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { gzipSync } from "node:zlib";
import t, { type Test } from "tap";
import { pack } from "tar-stream";
import { root } from "../../scripts/run.ts";
import { Desk } from "../../src/upgrade/io/desk.ts";
import { chooseVersion } from "../../src/upgrade/io/launch.ts";
import { Versions } from "../../src/upgrade/io/versions.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";
import { shortDirectory } from "../e2e/directory.ts";

const manifest = (version: string) =>
  JSON.stringify({ name: "skein", version, skein: { rules: 3 } });
const saysWell = `echo '{"kind":"well","rulesInForce":3}' >&3; exec sleep 600`;

async function tarball(files: Readonly<Record<string, string>>): Promise<Buffer> {
  const archive = pack();
  for (const [path, text] of Object.entries(files))
    archive.entry({ name: `package/${path}` }, text);
  archive.finalize();
  return gzipSync(await buffer(archive));
}

/** Version 1 is installed. Those that come bring their own "Node", which is a few lines of shell. */
function machine(t: Test) {
  const home = shortDirectory(t);
  const [installed, data] = [join(home, "1"), join(home, ".local/share/skein")];
  cpSync(join(root, "bin"), join(installed, "bin"), { recursive: true });
  writeFileSync(join(installed, "package.json"), manifest("1"));
  const versions = new Versions(data, installed);
  let tarballs: Record<string, Buffer> = {};
  const desk = new Desk({
    versions,
    read: ({ digest }) => [tarballs[digest] ?? Buffer.of()],
    restart: async () => undefined,
  });
  const clock = new VirtualClock();
  const launch = () => chooseVersion(versions, { args: ["daemon"], clock, note: () => undefined });
  const offer = async (name: string, daemon: string, files = {}) => {
    const program = '#!/bin/sh\nexec "$(dirname "$0")"/../node_modules/*/bin/node "$@"';
    tarballs = {
      skein: await tarball({ "package.json": manifest(name), "bin/skein": program, ...files }),
      node: await tarball({
        "bin/node": `#!/bin/sh\n[ "$1" = daemon ] || exec echo ${name}\n${daemon}`,
      }),
    };
    await desk.answer({
      kind: "stage",
      parcel: { name, package: { digest: "skein", size: 0 }, node: { digest: "node", size: 0 } },
    });
    await desk.answer({ kind: "switch", name, round: 1, watchMs: 0 });
  };
  return { home, data, installed, versions, desk, clock, launch, offer };
}

t.test(
  "a version that is well is chosen, until it is taken back or another is installed",
  async (t) => {
    const { installed, versions, desk, launch, offer } = machine(t);
    for (const name of ["2", "3", "4", "5"]) {
      await offer(name, saysWell);
      t.equal(await launch(), join(versions.directory, name));
    }
    t.strictSame(versions.staged(), ["3", "4", "5"]);
    await desk.answer({ kind: "back", watchMs: 0 });
    t.equal(await launch(), join(versions.directory, "4"));
    await t.rejects(desk.answer({ kind: "back", watchMs: 0 }), /No upgrade is left/);
    writeFileSync(join(installed, "package.json"), manifest("9"));
    t.equal(await launch(), installed);
  },
);

t.test("a crash, a hang and a power loss each leave the version that ran", async (t) => {
  const { installed, versions, desk, clock, launch, offer } = machine(t);
  await offer("2", "exit 3");
  t.equal(await launch(), installed);
  t.equal(desk.standing().failure, "it ended with status 3");

  await offer("3", "trap '' TERM; exec sleep 600");
  const launching = launch();
  const midway = versions.read();
  await clock.advance(40_000);
  t.equal(await launching, installed);
  t.match(desk.standing().failure, /not back in the cluster after 30 s/);

  versions.write(midway);
  t.equal(await launch(), installed);
  t.match(desk.standing().failure, /went down during the trial/);
});

t.test("a package that cannot be used leaves nothing", async (t) => {
  const { versions, offer } = machine(t);
  await t.rejects(
    offer("2", "", { "bin/skein": "#!/bin/sh\nexit 1" }),
    /fails when asked for its version/,
  );
  await t.rejects(offer("2", "", { "../beside": "" }), /leads out of it/);
  await t.rejects(offer("2", "", { "package.json": "{}" }), /not that of Skein/);
  t.strictSame(readdirSync(versions.directory), []);
});

t.test("a claim keeps others out until it is released, or old", async (t) => {
  const { versions, desk } = machine(t);
  const claim = (run: string) => desk.answer({ kind: "claim", run, by: run });
  await claim("ann");
  await desk.answer({ kind: "release", run: "bob" });
  await t.rejects(claim("bob"), /under way, by ann/);
  await desk.answer({ kind: "release", run: "ann" });
  await claim("bob");
  utimesSync(join(versions.directory, "claim"), 0, 0);
  await t.resolves(claim("ann"));
});

t.test(
  "the command follows, but not into another user's directory",
  { skip: process.getuid?.() !== 0 && "needs root" },
  async (t) => {
    const { home, data, installed, versions, launch, offer } = machine(t);
    await offer("2", saysWell);
    await launch();
    versions.tidy();
    const env = { ...process.env, HOME: home };
    const ask = () =>
      execFileSync(join(installed, "bin/skein"), ["-V"], { env, stdio: "pipe" }).toString();
    t.equal(ask(), "2\n");
    chownSync(data, 4711, 4711);
    t.throws(ask, /installed without being built/);
  },
);
