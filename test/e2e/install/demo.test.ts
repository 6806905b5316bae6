import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { join } from "node:path";
import t from "tap";
import { demoLabel } from "../../../scripts/demo/image.ts";
import { demoRange } from "../../../scripts/demo/network.ts";
import { findDemos } from "../../../scripts/demo/teardown.ts";

const root = join(import.meta.dirname, "../../..");
const hasEngine = spawnSync("docker", ["version"], { stdio: "ignore" }).status === 0;

const withoutEngine = { DOCKER_HOST: "unix:///no/such/engine.sock" };

function startDemo(
  env: Readonly<Record<string, string>>,
  ...flags: readonly string[]
): ChildProcess {
  return spawn(process.execPath, [join(root, "scripts", "demo.ts"), ...flags], {
    // Run from the sources, as in a fresh checkout.
    env: { ...process.env, SKEIN_BUNDLED: undefined, ...env },
    stdio: ["ignore", "pipe", "pipe"],
    // Use a process group, to which a terminal would send Ctrl-C.
    detached: true,
  });
}

/** Returns the demo's routes and firewall rules on this host. */
function findNetworkLeftovers(): readonly string[] {
  const script = "ip route show table local; nft list ruleset; iptables-save";
  const { stdout } = spawnSync("sh", ["-c", script], { encoding: "utf8" });
  return stdout.split("\n").filter((line) => line.includes(demoRange));
}

const supportsDiscovery = spawnSync("unshare", ["--mount", "nft", "list", "tables"]).status === 0;
const discoveryOutput = supportsDiscovery
  ? /web-\d:8080 \(on n[13]\): version 1/
  : /connects to web by name/;

/** Runs the demo to its end. Dependencies are already installed. */
async function runDemo(env: Readonly<Record<string, string>>, ...flags: readonly string[]) {
  const child = startDemo(env, ...flags);
  let output = "";
  child.stdout?.on("data", (chunk) => {
    output += chunk;
  });
  child.stderr?.on("data", (chunk) => {
    output += chunk;
  });
  const status = await new Promise((resolve) => child.on("close", resolve));
  return { status, output };
}

t.test(
  "the demo succeeds without a container engine, and --keep leaves it running until --stop",
  async (t) => {
    const { status, output } = await runDemo(withoutEngine, "--keep");
    t.equal(status, 0, output);
    t.match(output, /replicas are plain processes/);
    t.match(output, discoveryOutput);
    const [, suggestedCommands = "false"] = /Explore it with:\n(.*)\nStop it/s.exec(output) ?? [];
    t.match(spawnSync("sh", ["-ec", suggestedCommands], { cwd: root, encoding: "utf8" }), {
      status: 0,
      stdout: /web\.1/,
    });
    t.match(await runDemo(withoutEngine, "--stop"), { status: 0 });
    t.strictSame(findDemos(), { running: undefined, left: [] });
    t.strictSame(findNetworkLeftovers(), []);
  },
);

const skip = hasEngine ? false : "no container engine is available";
t.test("the demo succeeds with a container engine", { skip }, async (t) => {
  const { status, output } = await runDemo({});
  t.equal(status, 0, output);
  t.match(output, /replicas are containers/);
  t.match(output, discoveryOutput);
});

/** Presses it twice, as impatient users do. */
function pressCtrlC({ pid }: ChildProcess): void {
  if (pid === undefined) return;
  process.kill(-pid, "SIGINT");
  process.kill(-pid, "SIGINT");
}

const moments = [
  { line: "2. Start a daemon", env: withoutEngine },
  { line: "4. Send requests", env: hasEngine ? {} : withoutEngine },
];
for (const { line, env } of moments) {
  t.test(`Ctrl-C at "${line}" stops everything that the demo started`, async (t) => {
    const child = startDemo(env);
    const ended = new Promise((resolve) => child.once("close", (_, signal) => resolve(signal)));
    let output = "";
    child.stdout?.setEncoding("utf8").on("data", (text: string) => {
      const isNew = !output.includes(line);
      output += text;
      if (isNew && output.includes(line)) pressCtrlC(child);
    });
    t.equal(await ended, "SIGINT", output);
    t.strictSame(findDemos(), { running: undefined, left: [] });
    t.strictSame(findNetworkLeftovers(), []);
    if (!hasEngine) return;
    const filter = ["--filter", `label=${demoLabel}`];
    t.equal(spawnSync("docker", ["ps", "-aq", ...filter], { encoding: "utf8" }).stdout, "");
  });
}
