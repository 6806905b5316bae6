import { spawn, spawnSync } from "node:child_process";
import { existsSync, openSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

/** A Debian package that tests use, and a file that shows it to be there. */
type Package = { readonly name: string; readonly file: string };

const packages: readonly Package[] = [
  { name: "docker.io", file: "/usr/sbin/dockerd" },
  { name: "iproute2", file: "/usr/sbin/ip" },
  { name: "busybox-static", file: "/bin/busybox" },
  { name: "docker-compose", file: "/usr/bin/docker-compose" },
  { name: "docker-registry", file: "/usr/bin/docker-registry" },
  { name: "tcpdump", file: "/usr/bin/tcpdump" },
  { name: "nftables", file: "/usr/sbin/nft" },
  { name: "pebble", file: "/usr/bin/pebble" },
  { name: "prometheus", file: "/usr/bin/prometheus" },
  { name: "chromium", file: "/usr/bin/chromium" },
  { name: "curl", file: "/usr/bin/curl" },
  { name: "openssl", file: "/usr/bin/openssl" },
  { name: "tmux", file: "/usr/bin/tmux" },
  { name: "gcc", file: "/usr/bin/gcc" },
  { name: "libc6-dev", file: "/usr/include/netdb.h" },
  { name: "musl-tools", file: "/usr/bin/musl-gcc" },
];

/** The long tests build probes with these, or use them as peers. */
const longPackages: readonly Package[] = [
  { name: "apache2-utils", file: "/usr/bin/htpasswd" },
  { name: "bind9-dnsutils", file: "/usr/bin/dig" },
  { name: "fish", file: "/usr/bin/fish" },
  { name: "git", file: "/usr/bin/git" },
  { name: "gnupg", file: "/usr/bin/gpg-agent" },
  { name: "golang-go", file: "/usr/bin/go" },
  { name: "haproxy", file: "/usr/sbin/haproxy" },
  { name: "mmdebstrap", file: "/usr/bin/mmdebstrap" },
  { name: "mosquitto-clients", file: "/usr/bin/mosquitto_sub" },
  { name: "nginx", file: "/usr/sbin/nginx" },
  { name: "nghttp2-client", file: "/usr/bin/h2load" },
  { name: "openssh-client", file: "/usr/bin/ssh" },
  { name: "postgresql-client", file: "/usr/bin/psql" },
  { name: "ufw", file: "/usr/sbin/ufw" },
  { name: "zsh", file: "/usr/bin/zsh" },
];

/** Why the long tests cannot run here; undefined when they can. */
export function longPackagesMissing(): string | undefined {
  const missing = missingOf(longPackages);
  return missing.length === 0 ? undefined : `needs Debian's ${missing.join(", ")}`;
}

function missingOf(wanted: readonly Package[]): readonly string[] {
  return wanted.filter(({ file }) => !existsSync(file)).map(({ name }) => name);
}

/**
 * As root on Debian: installs the engine and `ip` where they are missing, and starts the
 * engine where none answers. Elsewhere: does nothing, and the tests that need them say so.
 * Resolves with what ends an engine that was started here.
 */
export async function ensureTestTools({ isLong = false } = {}): Promise<() => Promise<void>> {
  const isRootOnDebian = process.getuid?.() === 0 && existsSync("/etc/debian_version");
  if (isRootOnDebian) install(missingOf([...packages, ...(isLong ? longPackages : [])]));
  if (isEngineUp()) return async () => undefined;
  if (!isRootOnDebian || !existsSync("/usr/sbin/dockerd")) {
    console.log("no container engine here: the tests that need one are skipped");
    return async () => undefined;
  }
  return await startEngine();
}

function install(missing: readonly string[]): void {
  if (missing.length === 0) return;
  console.log(`installing ${missing.join(", ")} …`);
  const env = { ...process.env, DEBIAN_FRONTEND: "noninteractive" };
  spawnSync("apt-get", ["update", "-qq"], { stdio: ["ignore", "ignore", "inherit"], env });
  const { status } = spawnSync(
    "apt-get",
    ["install", "-y", "-qq", "--no-install-recommends", ...missing],
    { stdio: ["ignore", "ignore", "inherit"], env },
  );
  if (status !== 0) console.error("apt-get could not install them; what needs them is skipped");
}

function isEngineUp(): boolean {
  return spawnSync("docker", ["version"], { stdio: "ignore" }).status === 0;
}

const engineTimeoutMs = 60_000;

async function startEngine(): Promise<() => Promise<void>> {
  console.log("starting dockerd …");
  const logFile = "/tmp/skein-test-dockerd.log";
  const log = openSync(logFile, "w");
  const engine = spawn("dockerd", [], { stdio: ["ignore", log, log], detached: true });
  const deadline = Date.now() + engineTimeoutMs;
  while (!isEngineUp()) {
    if (engine.exitCode !== null || Date.now() > deadline) {
      console.error(`dockerd does not start:\n${readFileSync(logFile, "utf8").slice(-2_000)}`);
      return async () => undefined;
    }
    await sleep(200);
  }
  return async () => {
    const ended = new Promise((resolve) => engine.once("exit", resolve));
    engine.kill("SIGTERM");
    await ended;
  };
}
