import {
  existsSync,
  readdirSync,
  readFileSync,
  realpathSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { Command } from "commander";
import t, { type Test } from "tap";
import { addDaemonCommand } from "../../../src/cli/daemon-commands.ts";
import { chooseDefaultGroup, planGroupRemoval } from "../../../src/cli/install/operator-group.ts";
import { installPaths } from "../../../src/cli/install/paths.ts";
import {
  isDelegatedUpgrade,
  planProgramCopy,
  removeUnusedCopies,
} from "../../../src/cli/install/program-copy.ts";
import { applySteps, planFileWrite } from "../../../src/cli/install/steps.ts";
import { findUnit } from "../../../src/cli/install/system.ts";
import { resolveUninstallSettings } from "../../../src/cli/install/uninstall.ts";
import { readSetup, renderUnit } from "../../../src/cli/install/unit.ts";
import {
  flagsToVariables,
  formatEnvironmentFile,
  parseEnvironmentFile,
} from "../../../src/cli/install/variables.ts";
import { randomBelow, seededRandom, silentLogger } from "../../../src/lib/index.ts";
import { updateUnit } from "../../../src/lib/io/service-unit.ts";
import { grantSocketAccess } from "../../../src/node/operator-access.ts";
import { readSettings } from "../../../src/node/settings.ts";

/** Tests that need no systemd. test/e2e/install/service.long.online.test.ts covers the rest. */

const template = readFileSync(new URL("../../../deploy/skein.service", import.meta.url), "utf8");
const program = new Command();
addDaemonCommand(program, { version: "0", mainPath: "" });
const options = program.commands[0]?.options ?? [];
const session = { note: () => undefined, signal: new AbortController().signal };
const failing = { description: "fail", apply: () => Promise.reject(new Error("no start")) };

t.test("every daemon flag maps to a variable that the daemon reads", async (t) => {
  const read = new Set<string | symbol>();
  readSettings({}, new Proxy({}, { get: (_, name) => void read.add(name) }));
  const flags = Object.fromEntries(options.map((option) => [option.attributeName(), ["x"]]));
  t.strictSame(
    Object.keys(flagsToVariables(options, flags, {})).sort(),
    [...read].filter((name) => name !== "HOME").sort(),
  );
});

t.test("settings round-trip through the environment file, or are rejected", async (t) => {
  const random = seededRandom(1);
  const letters = "a \"'\\$`#=%é";
  const text = () =>
    Array.from({ length: 8 }, () => letters[randomBelow(random, letters.length)]).join("");
  const variables = Object.fromEntries(Array.from({ length: 300 }, (_, i) => [`V${i}`, text()]));
  t.strictSame(parseEnvironmentFile(formatEnvironmentFile({ ...variables, EMPTY: "" })), variables);
  t.strictSame(flagsToVariables(options, { dataDir: "d" }, { SKEIN_DATA_DIR: "/e", PATH: "/" }), {
    SKEIN_DATA_DIR: join(process.cwd(), "d"),
  });
  t.throws(() => flagsToVariables(options, { name: "a\nB=c" }, {}), /--name: .* a single line/);
  t.throws(() => flagsToVariables(options, { label: ["a=b,c=d"] }, {}), /contains a comma/);
});

function setupOf(t: Test, unit: string, dropIns: Record<string, string> = {}) {
  const at = t.testdir({ unit, dropIns, more: "# SKEIN_NAMES=off\nSKEIN_TIMING=wan\n" });
  return readSetup(template, options, {
    unit: `${at}/unit`,
    dropIns: `${at}/dropIns`,
    settings: `${at}/none`,
  });
}

const unitWith = (rest: string) =>
  template.replace(/^EnvironmentFile.*\n/m, "").replace(/skein daemon$/m, (start) => start + rest);

t.test("taking over a hand-written unit keeps its settings and other directives", async (t) => {
  const { variables, dropIns } = setupOf(
    t,
    unitWith(
      ` --voters 3\nNice=3\nEnvironment="A=b=c d" SKEIN_NAME=x\nEnvironmentFile=${t.testdirName}/more`,
    ),
    {
      "a.conf":
        "[Service]\nExecStart=\nExecStart=/opt/skein daemon --name=n \\\n --label 'a=1 2' --label b=3\nCPUWeight=5",
      "b.conf": "[Unit]\nAfter=vpn.service",
    },
  );
  t.strictSame(variables, {
    A: "b=c d",
    SKEIN_NAME: "n",
    SKEIN_TIMING: "wan",
    SKEIN_LABELS: "a=1 2,b=3",
  });
  t.strictSame(
    [...dropIns.values()],
    ["[Service]\nCPUWeight=5\n", "[Unit]\n[Service]\nNice=3\n[Install]\n"],
  );
  t.equal(setupOf(t, unitWith("")).dropIns.size, 0);
  const link = "\nDocumentation=https://www.npmjs.com/package/skein";
  t.equal(setupOf(t, unitWith(link)).dropIns.size, 0, "except the link of earlier packages");
  const later = { "a.conf": "[Service]\nEnvironment=A=b" };
  t.equal(
    setupOf(t, renderUnit(template, "/data", "/copy/bin/skein"), later).dropIns.size,
    0,
    "a generated unit is not taken over",
  );
});

t.test("a unit whose behaviour would change is not taken over", async (t) => {
  t.throws(() => setupOf(t, unitWith("\nUser=ann")), /runs as ann/);
  t.throws(() => setupOf(t, unitWith(" $FLAGS")), /only systemd can expand \$FLAGS/);
  t.throws(() => setupOf(t, unitWith(" --fast")), /--fast is not a flag/);
  t.throws(() => setupOf(t, "ExecStart=/bin/sh start.sh"), /does not begin with/);
});

t.test("the program is copied once, and a failure restores the previous state", async (t) => {
  const root = t.testdir({ bin: { skein: "" }, dist: { "main.mjs": "1" }, node: "", unit: "old" });
  const at = { copies: join(root, "lib"), command: join(root, "command") };
  const steps = () => planProgramCopy(root, join(root, "node"), at);
  await applySteps(session, await steps());
  const first = realpathSync(at.command);
  t.equal(statSync(first).mode & 0o122, 0o100);
  t.strictSame(await steps(), []);
  const isDelegatedFrom = (from?: string) => isDelegatedUpgrade({ SKEIN_INSTALLED: from }, at);
  t.strictSame(
    await Promise.all([dirname(dirname(first)), root, undefined].map(isDelegatedFrom)),
    [true, false, false],
    "an upgraded version is not a new package",
  );

  writeFileSync(join(root, "dist/main.mjs"), "2");
  const files = ["unit", "etc/settings"].flatMap((name) =>
    planFileWrite(join(root, name), "new", 0o600),
  );
  await t.rejects(applySteps(session, [...(await steps()), ...files, failing]), /no start/);
  t.equal(realpathSync(at.command), first);
  t.equal(readdirSync(at.copies).length, 1);
  t.equal(readFileSync(join(root, "unit"), "utf8"), "old");
  t.notOk(existsSync(join(root, "etc")));

  await applySteps(session, await steps());
  await removeUnusedCopies(at);
  t.strictSame([existsSync(first), existsSync(at.command)], [false, true]);
  await t.rejects(
    planProgramCopy(root, "", { ...at, command: join(root, "unit") }),
    /would be overwritten/,
  );
});

/** Replaces a system program with a shell script for the duration of the test. */
function stubProgram(t: Test, name: string, lines: string): void {
  const directory = t.testdir();
  writeFileSync(join(directory, name), `#!/bin/sh\n${lines}`, { mode: 0o755 });
  const { PATH: before } = process.env;
  process.env["PATH"] = `${directory}:${before}`;
  t.teardown(() => void Object.assign(process.env, { PATH: before }));
}

t.test("an existing group gets no access, and is not removed", async (t) => {
  stubProgram(t, "getent", '[ $1 = group ] && echo skein:x:7: || echo "knitter:x:7:7::/:"');
  t.equal(await chooseDefaultGroup(), undefined);
  t.strictSame(await planGroupRemoval({}), []);
  t.strictSame(
    await planGroupRemoval({ operatorGroup: "skein" }),
    [],
    "it is an account's primary group",
  );
});

t.test(
  "findUnit uses the path that systemd reports",
  { skip: existsSync(installPaths.unit) && "this host has the service" },
  async (t) => {
    stubProgram(t, "systemctl", `echo ${import.meta.filename}`);
    t.equal(await findUnit(), import.meta.filename);
  },
);

t.test("uninstall rejects a --data-dir that contradicts the service", async (t) => {
  const dataDir = "/srv/skein";
  t.equal(resolveUninstallSettings({}, { dataDir }, false).dataDirectory, dataDir);
  t.equal(
    resolveUninstallSettings({ SKEIN_DATA_DIR: dataDir }, { dataDir }, true).dataDirectory,
    dataDir,
  );
  t.throws(
    () => resolveUninstallSettings({}, { dataDir }, true),
    /has its data in \/var\/lib\/skein/,
  );
});

t.test("a checkout with a stale build is not installed", async (t) => {
  const root = t.testdir({ src: { "a.ts": "" }, dist: { "main.mjs": "" } });
  utimesSync(join(root, "dist/main.mjs"), 1, 1);
  await t.rejects(planProgramCopy(root, "", { copies: root, command: root }), /npm run build/);
});

t.test(
  "the socket is shared only with the named group, even if the operator no longer exists",
  async (t) => {
    const path = join(t.testdir(), "socket");
    writeFileSync(path, "", { mode: 0o600 });
    await grantSocketAccess(path, { operatorGroup: "no-such-group" }, silentLogger);
    t.equal(statSync(path).mode & 0o777, 0o600);
    await grantSocketAccess(
      path,
      { operator: "no-such-user", operatorGroup: `${process.getgid?.()}` },
      silentLogger,
    );
    t.equal(statSync(path).mode & 0o777, 0o660);
  },
);

t.test(
  "an upgraded daemon renders the unit that install would, unless it is hand-written",
  async (t) => {
    const newer = template.replace("[Service]", "[Service]\nNice=1");
    const render = (text: string) => renderUnit(text, "/my data", "/copy/bin/skein");
    t.equal(updateUnit(render(template), newer), render(newer));
    t.equal(updateUnit(template, newer), template);
  },
);
