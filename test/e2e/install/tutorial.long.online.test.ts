import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { root } from "../../../scripts/run.ts";
import { debianHostPackagesMissing } from "../../../scripts/test-tools.ts";
import type { NodeView } from "../../../src/api/contract/index.ts";
import { shellQuote } from "../../../src/lib/index.ts";
import { FakeInternet, noPebble } from "../../features/certificates/outside.ts";
import { noHaproxy, startRedirectingProxy } from "../../features/certificates/redirecting-proxy.ts";
import { findTranscriptRunBy } from "../../printed/transcripts/find.ts";
import { checkTranscript } from "../../printed/transcripts/report.ts";
import { type Rule, runTranscript } from "../../printed/transcripts/run.ts";
import { notLong } from "../../tier.ts";
import { untilValue } from "../../until.ts";
import { type DebianHost, DebianHosts } from "../debian-host.ts";
import { shortDirectory } from "../directory.ts";
import { addForeignWorkstation, screenFile, typeCommand } from "./foreign-workstation.ts";
import { grantLogin, notAmd64 } from "./workstation.ts";

/**
 * Follows docs/tutorial.md with the page's own files and commands, as a new user meets it: from a
 * workstation like a Mac, on servers whose apt is still locked, over a VPN and behind a CDN.
 */

const skip = notLong ?? debianHostPackagesMissing() ?? noPebble ?? noHaproxy ?? notAmd64;
const options = { skip, timeout: 1_800_000 };
t.setTimeout(options.timeout);

const exampleAddress = "192.0.2.100";
const exampleName = "shop.example.com";
const publicName = "shop.test";
const ports = { dns: 14053, http: 80, https: 443 };
const privateMtu = 1280;

/** The hosts reach no registry, so they get an image built from Debian's packages. */
async function addServer(pool: DebianHosts, name: string): Promise<DebianHost> {
  const server = await pool.add(name);
  await server.loadImage("skein-test/postgres:1");
  await server.must("docker tag skein-test/postgres:1 postgres:17");
  return server;
}

/** This image of Python already has psycopg2, which leaves nothing for pip to do. */
async function addWorkstation(pool: DebianHosts, directory: string): Promise<DebianHost> {
  const workstation = await addForeignWorkstation(pool, directory);
  await workstation.loadImage("skein-test/python:1");
  await workstation.must(
    "printf 'FROM skein-test/python:1\\nRUN ln -s /bin/true /usr/bin/pip' | docker build --tag python:3 -",
  );
  return workstation;
}

/** Starts Pebble and a CDN in front of the cluster's address, and has all hosts use them. */
async function startInternet(
  pool: DebianHosts,
  { workstation, servers }: { workstation: DebianHost; servers: readonly DebianHost[] },
  directory: string,
) {
  await using resources = new AsyncDisposableStack();
  const [program = "", ...enter] = await pool.addNeighbour();
  const run = (argv: readonly string[]) => spawn(program, [...enter, ...argv]);
  const address = pool.neighbourAddress;
  const outside = resources.use(new FakeInternet({ address, directory, ports }, run));
  const origins = [pool.spareAddress];
  const proxy = resources.use(
    await startRedirectingProxy({ address, names: [publicName], origins, ports, directory }, run),
  );
  await outside.call("point", publicName, [address]);

  // These settings take the place of Let's Encrypt and public DNS, which are the defaults.
  const dropIn = `[Service]
Environment=SKEIN_ISSUER=${outside.issuer} SKEIN_ISSUER_RESOLVER=${address}:${ports.dns}
Environment=NODE_EXTRA_CA_CERTS=/etc/issuer-ca.pem`;
  for (const server of servers) {
    await server.copy(outside.environment["NODE_EXTRA_CA_CERTS"] ?? "", "/etc/issuer-ca.pem");
    await server.must(`mkdir /etc/systemd/system/skein.service.d
      echo ${shellQuote(dropIn)} >/etc/systemd/system/skein.service.d/issuer.conf`);
  }
  await workstation.must(`echo ${address} ${publicName} >>/etc/hosts
    echo ${shellQuote(proxy.caPem)} >/etc/proxy-ca.pem
    echo cacert=/etc/proxy-ca.pem >/home/ann/.curlrc`);
  return { outside, resources: resources.move() };
}

/** Has an `apt-get update` hold the lock of the package lists, as cloud-init's does. */
async function lockApt(server: DebianHost): Promise<void> {
  const hook = "APT::Update::Pre-Invoke::=touch /run/apt-is-locked; sleep infinity";
  await server.must(`systemd-run --unit=first-boot apt-get update -o '${hook}'`);
  await server.eventually("[ -e /run/apt-is-locked ]");
}

async function unlockAptOnceAwaited(workstation: DebianHost, server: DebianHost): Promise<void> {
  await workstation.eventually(`grep '${server.name}: waiting for apt' ${screenFile}`);
  await server.must("systemctl stop first-boot");
}

t.test("the tutorial's commands succeed and print the expected output", options, async (t) => {
  await using pool = new DebianHosts("server", { privateMtu });
  const directory = shortDirectory(t);
  const [workstation, ...servers] = await Promise.all([
    addWorkstation(pool, directory),
    ...["n1", "n2", "n3"].map((name) => addServer(pool, name)),
  ]);
  for (const server of servers) {
    await grantLogin(workstation, server, server.name, pool.privateAddressOf(server));
    await lockApt(server);
  }
  const { outside, resources } = await startInternet(pool, { workstation, servers }, directory);
  await using _internet = resources;
  const page = readFileSync(join(root, "docs/tutorial.md"), "utf8");
  const query = async (command: string) => (await typeCommand(workstation, command)).stdout;
  const findPrimary = async () => {
    const name = /(\w+) +primary/.exec(await query("skein volume ls"))?.[1];
    return servers.find((server) => server.name === name);
  };
  /** Asks the cluster itself, as a client that trusts only Pebble's root. */
  const requestOrigin = () =>
    outside.call("https", { address: pool.spareAddress, host: publicName, path: "/health" });

  let poweredOff: DebianHost | undefined;
  let firstSerial = "";
  const losePrimary = async () => {
    poweredOff = await findPrimary();
    await poweredOff?.cutPower();
  };
  const rememberCertificate = async () => {
    firstSerial = (await requestOrigin()).serial;
  };
  const untilRenewed = () =>
    untilValue(
      "the cluster serves another certificate from Pebble",
      requestOrigin,
      ({ status, serial }) => status === 200 && serial !== firstSerial,
    );
  const rules: readonly Rule<undefined>[] = [
    { prose: /Power off the primary/, before: [losePrimary] },
    { prose: /Power it on/, before: [async () => await poweredOff?.reboot()] },
    { command: /^skein certificate renew /, before: [rememberCertificate], after: [untilRenewed] },
  ];
  const type = async (line: string) => {
    const locked = line.startsWith("skein node add ") ? servers : [];
    const [{ status, stdout }] = await Promise.all([
      typeCommand(workstation, line),
      ...locked.map((server) => unlockAptOnceAwaited(workstation, server)),
    ]);
    return { status, output: stdout };
  };
  const transcript = findTranscriptRunBy(import.meta.filename, "docs/tutorial.md");
  const replace = { [exampleAddress]: pool.spareAddress, [exampleName]: publicName };
  const results = await runTranscript(transcript.blocks, {
    type,
    context: undefined,
    rules,
    replace,
  });
  checkTranscript(t, transcript, results);
  t.equal(results.length, page.match(/^ *\$ /gm)?.length, "no command was skipped");
  t.ok(poweredOff, "a node lost power");
  t.not(firstSerial, "", "a certificate from Pebble was served, and then renewed");
  const viaProxy = { address: pool.neighbourAddress, host: publicName };
  t.match(await outside.call("http", viaProxy), { status: 301 }, "the proxy redirects");
  const nodes: readonly NodeView[] = JSON.parse(await query("skein node ls --json"));
  t.strictSame(
    nodes.map(({ address }) => address).sort(),
    servers.map((server) => `${pool.privateAddressOf(server)}:7946`).sort(),
    "the nodes use the second network",
  );
  t.match(await servers[0]?.must("ip link"), `mtu ${privateMtu}`, "which has a small MTU");
  t.equal(await query("find ~/.local -name node"), "", "the CLI has no pinned Node");
  const setUp = page.slice(0, page.indexOf("\nHello, visitor 1"));
  t.equal(
    setUp.match(/^\$ .*\bskein /gm)?.length,
    4,
    "four Skein commands precede the first response",
  );
});
