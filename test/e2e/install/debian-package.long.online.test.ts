import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { basename, join } from "node:path";
import t, { type Test } from "tap";
import { buildDebianPackage } from "../../../scripts/debian-package.ts";
import { root } from "../../../scripts/run.ts";
import { debianHostPackagesMissing } from "../../../scripts/test-tools.ts";
import { notLong } from "../../tier.ts";
import { type DebianHost, DebianHosts } from "../debian-host.ts";
import { shortDirectory } from "../directory.ts";
import { ownVersion, pack } from "../upgrade/packages.ts";

/** The Debian package and `ssh://` hosts, on Debian hosts with systemd and sshd but without Node. */

const options = { skip: notLong ?? debianHostPackagesMissing() ?? false, timeout: 900_000 };
t.setTimeout(4 * options.timeout);

const architecture = process.arch === "arm64" ? "arm64" : "amd64";
const deb = `skein_${ownVersion}_${architecture}.deb`;
const fetchPage = "curl -fsS -m 2 localhost:8080";
const runWeb = "skein run -d --restart always --name web -p 8080:80 -v data:/data hello:1";

function run(program: string, ...args: readonly string[]): string {
  return execFileSync(program, args, { cwd: root, encoding: "utf8" }).trim();
}

const packages = shortDirectory(t);
if (!options.skip) run("npm", "run", "deb", "--", "--out", packages);

/** Returns a function that starts a host and installs the package on it. */
function useHosts(t: Test): (name: string) => Promise<DebianHost> {
  const hosts = new DebianHosts("server");
  t.teardown(() => hosts[Symbol.asyncDispose]());
  return async (name) => {
    const host = await hosts.add(name);
    await host.copy(join(packages, deb), "/home/ann");
    await host.must(`sudo apt-get install -y docker.io ./${deb}`, "ann");
    return host;
  };
}

t.test("each package contains the Node of its architecture", { ...options }, async (t) => {
  for (const [name, elfMachine] of Object.entries({ amd64: "62", arm64: "183" })) {
    const file = join(packages, `skein_${ownVersion}_${name}.deb`);
    t.equal(run("dpkg-deb", "--field", file, "Architecture"), name);
    run("dpkg-deb", "--extract", file, join(packages, name));
    const node = `${packages}/${name}/usr/lib/skein/node_modules/*/bin/node`;
    t.equal(run("sh", "-c", `test -x ${node} && od -An -j18 -N1 -tu1 ${node}`), elfMachine);
  }
});

t.test(
  "the package installs, joins, survives a reboot and leaves the data when removed",
  { ...options },
  async (t) => {
    const add = useHosts(t);
    const [a, b] = await Promise.all([add("a"), add("b")]);
    t.match(await b.shell("command -v node nodejs npm"), { status: 1 });
    t.match(await b.shell("test -e /var/lib/skein"), { status: 1 }, "apt creates no cluster");
    t.equal(
      await b.must("dpkg --verify skein; find /usr/lib/skein ! -user root -o -perm /022"),
      "",
    );
    await a.must(`sudo skein install; ${runWeb}`, "ann");
    await a.eventually("skein exec web sh -c 'echo kept >/data/file'");
    await b.must(`echo ${await a.must("skein token create")} >join.token`, "ann");
    const address = await a.must("hostname -i");
    t.match(
      await b.must(`sudo skein install --join ${address} --token-file join.token`, "ann"),
      /cluster of 2/,
    );
    await b.reboot();
    t.equal(await b.eventually(fetchPage), "hello");
    await b.eventually("[ $(skein node ls | grep -cw ready) = 2 ]");

    const containers = await a.must("docker ps -q");
    t.match(await a.must("apt-get remove -y skein"), /still a member of its cluster/);
    t.match(await a.shell("systemctl is-active skein"), { stdout: /inactive/ });
    t.equal(await a.must("docker ps -q"), containers, "the containers keep running");
    await a.must("systemctl enable --now skein");
    // b may not have noticed the stop, so only a can say that its daemon is back.
    for (const host of [a, b]) await host.eventually("[ $(skein node ls | grep -cw ready) = 2 ]");
    t.equal(await a.eventually(fetchPage), "hello");

    await b.must("sudo skein uninstall --yes; sudo apt-get remove -y skein", "ann");
    t.equal(JSON.parse(await a.must("skein node ls --json")).length, 1);
    await a.must("sudo skein uninstall --yes", "ann");
    await a.must("sudo apt-get purge -y skein", "ann");
    const traces = `find /etc /usr /run /var/cache /var/lib -maxdepth 4 -name docker -prune -o -name dpkg -prune -o -name 'skein*' -prune -print
    docker ps -aq; pgrep -f 'main[.]mjs' || true`;
    for (const host of [a, b]) t.equal(await host.must(traces), "/var/lib/skein");
    await a.must(`sudo apt-get install -y ./${deb}; sudo skein install`, "ann");
    t.equal(await a.eventually("skein exec web busybox cat /data/file"), "kept");
  },
);

t.test(
  "apt and a rolling upgrade do not silently downgrade each other",
  { ...options },
  async (t) => {
    const built = join(packages, "built");
    mkdirSync(built);
    run("tar", "-C", built, "--strip-components=1", "-xf", `${packages}/skein-${ownVersion}.tgz`);
    const newerDeb = buildDebianPackage(pack(built, "9.0.0"), architecture, packages);
    const a = await useHosts(t)("a");
    for (const file of [newerDeb, pack(built, "8.0.0"), pack(built, "10.0.0")])
      await a.copy(file, "/home/ann");
    const apt = (file: string) =>
      a.must(
        `SKEIN_NAME=other apt-get install -y --reinstall --allow-downgrades /home/ann/${basename(file)} 2>&1`,
      );
    const version = async () => JSON.parse(await a.must("skein status --json")).version;
    await a.must(`sudo skein install --label zone=a; ${runWeb}`, "ann");
    await a.eventually(fetchPage);
    const unchanged = "docker ps -q; cat /etc/skein/daemon.env";
    const before = await a.must(unchanged);

    await apt(newerDeb);
    t.equal(await version(), "9.0.0");
    t.match(
      await a.must("skein upgrade ./built-8.0.0.tgz --dry-run 2>&1", "ann"),
      "this downgrades a from 9.0.0 to 8.0.0",
    );
    t.match(await a.shell(`skein upgrade ./${deb}`, "ann"), {
      status: 2,
      stderr: /Name the \.tgz/,
    });
    await a.must("skein upgrade ./built-10.0.0.tgz --watch 1s", "ann");
    t.match(await apt(newerDeb), /nothing to change.*Skein 10\.0\.0\+/s);
    t.match(await apt(deb), /would downgrade the node from 10\.0\.0.*keeps its version/s);
    await a.must("systemctl restart skein");
    await a.eventually("skein ls");
    t.match(await version(), /^10\.0\.0\+/);
    await a.must("sudo /usr/bin/skein install --allow-downgrade", "ann");
    t.equal(await version(), ownVersion);
    t.equal(await a.must(unchanged), before);

    await a.must("systemctl stop skein");
    t.match(await apt(newerDeb), "keeps its version");
    t.match(await a.shell("systemctl is-active skein"), { stdout: "inactive" });
  },
);

t.test("the CLI manages a node through sshd", { ...options }, async (t) => {
  const add = useHosts(t);
  const [a, laptop] = await Promise.all([add("a"), add("laptop")]);
  await a.must("sudo skein install", "ann");
  const address = await a.must("hostname -i");
  const key = await laptop.must(
    "ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519; cat .ssh/*.pub",
    "bob",
  );
  for (const user of ["ann", "bob"])
    await a.must(`mkdir .ssh; echo ${key} >.ssh/authorized_keys`, user);
  await a.must(
    "printf 'Port 22\\nPort 2222\\n' >/etc/ssh/sshd_config.d/ports.conf; systemctl restart ssh",
  );
  const url = `ssh://ann@${address}`;
  const list = (host: string) => laptop.shell(`skein --host ${host} node ls`, "bob");
  t.match(await list(url), { status: 9, stderr: /Host key verification failed/ });
  await laptop.must(
    `echo ${address} ${await a.must("cat /etc/ssh/ssh_host_ed25519_key.pub")} >.ssh/known_hosts`,
    "bob",
  );
  t.match(await list(`${url}:2222`), { status: 0, stdout: /ready/ });
  t.match(await list(`${url}:2223`), { status: 9, stderr: /Connection refused/ });
  t.match(
    await list(`ssh://${address}`),
    { status: 9, stderr: /No access to/ },
    "bob is no operator",
  );

  const remote = (script: string) => laptop.must(`export SKEIN_HOST=${url}; ${script}`, "bob");
  const web = { image: "hello:1", volumes: ["./data:/data"] };
  const project = `mkdir -p shop/data; cd shop; hostname >data/origin
    echo '${JSON.stringify({ services: { web } })}' >compose.yaml`;
  await a.must(project, "bob");
  await remote(`${project}; skein up`);
  t.equal(await remote("skein exec shop/web busybox cat /data/origin"), "laptop");
  t.equal(await remote("skein exec shop/web sh -c 'exit 42' || echo $?"), "42");
  await t.resolves(
    remote(`head -c 8M /dev/urandom >sent; skein exec -i shop/web busybox cat <sent | cmp - sent
      skein cp sent shop/web:/copy; skein cp shop/web:/copy received; cmp sent received`),
    "exec and cp carry binary data both ways",
  );
  const retry = (command: string) => `until ${command}; do [ $SECONDS -lt 60 ]; sleep 0.2; done`;
  const inBackground = (command: string) => `${command} >output 2>&1 & trap "kill $!" EXIT`;
  const log = (text: string) =>
    `skein exec shop/web sh -c 'echo ${text} >/proc/1/fd/1'; ${retry(`grep ${text} output`)}`;
  t.match(
    await remote(`${inBackground("skein logs -f shop/web")}; ${log("first")}; ${log("second")}`),
    /first.*second/s,
  );
  t.equal(
    await remote(
      `${inBackground("skein port-forward shop/web 8080:80")}; ${retry("curl -fs localhost:8080")}`,
    ),
    "hello",
  );
  t.match(
    await laptop.must(`skein ctx add prod ${url}:2223 ${url}; skein --context prod ls`, "bob"),
    "web",
  );
  await t.resolves(laptop.eventually("! pgrep -x ssh"), "no ssh process is left");
  await t.resolves(a.eventually("! pgrep -f 'dial[-]stdio'"), "no relay is left");

  // Here the client does have the node's directory, so only the transport tells the difference.
  await a.must(
    `ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; cat .ssh/*.pub >>.ssh/authorized_keys
    echo localhost $(cat /etc/ssh/ssh_host_ed25519_key.pub) >.ssh/known_hosts; ${project}`,
    "ann",
  );
  t.match(await a.must("cd shop; skein -n other plan 2>&1", "ann"), "used in place");
  t.notMatch(
    await a.must("cd shop; skein --host ssh://localhost -n other plan 2>&1", "ann"),
    "used in place",
  );
});
