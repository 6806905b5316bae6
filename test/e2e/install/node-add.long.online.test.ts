import t from "tap";
import { debianHostPackagesMissing } from "../../../scripts/test-tools.ts";
import type { NodeView } from "../../../src/api/contract/index.ts";
import { matchWhole } from "../../match-whole.ts";
import { notLong } from "../../tier.ts";
import { type DebianHost, DebianHosts } from "../debian-host.ts";
import { shortDirectory } from "../directory.ts";
import { addWorkstation, grantLogin, notAmd64 } from "./workstation.ts";

/** `skein node add` with real sshd, sudo, apt and systemd, on servers that each make it harder. */

const options = { skip: notLong ?? debianHostPackagesMissing() ?? notAmd64, timeout: 1_800_000 };
t.setTimeout(options.timeout);

const password = "two words";
const fixes = "--install-missing --sudo-password-file password --issuer local --label made=ssh";
const dropClusterPort = "INPUT -p tcp --dport 7946 -j DROP";

/** In the same subnet, because the test network carries no other. */
function secondAddress({ address }: DebianHost): string {
  return address.replace(/\d+$/, (last) => String(Number(last) + 100));
}

t.test("node add", options, async (t) => {
  await using pool = new DebianHosts("server");
  const [workstation, a, b, c] = await Promise.all([
    addWorkstation(pool, shortDirectory(t)),
    pool.add("a"),
    pool.add("b"),
    pool.add("c"),
  ]);
  for (const [alias, server] of Object.entries({ a, b, c }))
    await grantLogin(workstation, server, alias);
  await workstation.must(
    `sudo apt-get install -y ./skein_*.deb; echo ${password} >password`,
    "ann",
  );
  const run = async (script: string) => {
    const outcome = await workstation.shell(`exec 2>&1; ${script}`, "ann");
    t.comment(`$ ${script}\n${outcome.stdout.replaceAll("\r", "")}`);
    return outcome;
  };
  const query = async (command: string) =>
    JSON.parse(await workstation.must(`skein ${command} --json`, "ann"));

  await a.must("rm /usr/bin/sudo");
  await b.must(`echo 'bob ALL=(ALL) ALL' >/etc/sudoers.d/bob; echo 'bob:${password}' | chpasswd
    echo 'printf Welcome; echo Beware >&2' >/home/bob/.bashrc
    systemctl disable --now docker.socket docker`);

  await t.test("reports the problems of all hosts at once, and changes none", async (t) => {
    await c.must(`hostname b; iptables -I ${dropClusterPort}`);
    const hosts = `ssh://a ssh://root@a ssh://root@${a.address} ssh://bob@b ssh://b ssh://c ssh://c:2 ssh://${workstation.address}`;
    const { status, stdout } = await run(`skein node add ${hosts}`);
    t.equal(status, 1);
    for (const problem of [
      "ssh://a: The user is not root, and sudo is not installed",
      "This is the same host as ssh://root@a",
      "ssh://bob@b: sudo: a password is required",
      "ssh://b: The container engine is stopped",
      "ssh://b, ssh://c: Several hosts are named b",
      "ssh://root@a, ssh://b, ssh://c: libatomic1 is missing",
      "keepalived is missing, and is needed for a floating address",
      `ssh://c: It is not reachable at ${c.address}:7946 from a, b`,
      "Connection refused",
      "Host key verification failed",
    ])
      t.match(stdout, problem, problem);
    for (const server of [a, b, c])
      t.equal(
        await server.must(
          "find /etc /run /usr/local /var/lib -maxdepth 2 -name 'skein*'; ss -Hltn sport 7946",
        ),
        "",
      );
    t.equal((await query("ctx ls")).length, 1, "no context was saved");
    await c.must(`hostname c; iptables -D ${dropClusterPort}`);
  });

  await t.test(
    "resumes in another order after it was killed while creating the cluster",
    async (t) => {
      // The cluster port is closed on the address that SSH uses, and open on a second one.
      for (const server of [a, b, c])
        await server.must(`ip address add ${secondAddress(server)}/24 dev eth0
        iptables -I INPUT -d ${server.address} -p tcp --dport 7946 -j REJECT`);
      const first = run(
        `exec setsid -w sh -c 'echo $$ >pid; exec skein node add ssh://root@a ssh://bob@b ${fixes}'`,
      );
      await Promise.race([first, a.eventually("[ -e /usr/local/lib/skein ]")]);
      await run(
        "kill -KILL -- -$(cat pid); for socket in /tmp/skein-ssh-*/socket; do ssh -S $socket -O exit a; done",
      );
      await first;
      const { status, stdout } = await run(`skein node add ssh://bob@b ssh://root@a ${fixes}`);
      t.equal(status, 0);
      t.match(stdout, /Existing cluster \w+ of 1 node, context default/);
      matchWhole(t, await query("node ls"), [
        { name: "a", address: `${secondAddress(a)}:7946`, labels: { made: "ssh" } },
        { name: "b", address: `${secondAddress(b)}:7946`, labels: { made: "ssh" } },
      ]);
      const traces = await b.must("journalctl; cat /etc/skein/daemon.env; ls /usr/local/lib");
      t.notMatch(traces, new RegExp(`skein1_|${password}|^skein-upload`, "m"));
      t.match(await query("token ls"), { length: 1, 0: { role: "node", usesLeft: 0 } });
    },
  );

  await t.test("neither joins nor replaces the current cluster unless it is named", async (t) => {
    t.match(await run("skein node add ssh://c"), {
      status: 2,
      stdout: "Add --context default to join it",
    });
    t.match(await run("skein node add --new default ssh://c"), { status: 7 });
    t.match(await run("skein node add --new staging ssh://c ssh://root@a"), {
      status: 1,
      stdout: "ssh://root@a: It belongs to another cluster",
    });
    t.match(await run("skein node add --context default --name b ssh://c"), {
      status: 1,
      stdout: "already has a node b",
    });
  });

  await t.test("adds a host to a named cluster, after a failed installation", async (t) => {
    const command = `skein node add --context default ssh://c --advertise ${secondAddress(c)} ${fixes}`;
    t.match(await run(`${command} --operator nobody-here`), {
      status: 1,
      stdout: /has no user.*Repeat the command/s,
    });
    t.equal((await query("token ls")).length, 1, "the unused token was revoked");
    t.match(await run(command), { status: 0, stdout: "3 nodes and 3 voters" });
  });

  await t.test(
    "on another workstation, only saves a context and starts what is stopped",
    async (t) => {
      const daemon = () => a.must("systemctl show --property MainPID skein");
      const before = await daemon();
      await c.must("systemctl stop skein");
      const outcome = await run(`export SKEIN_CONFIG=other.json
        answer() { timeout 60 sh -c "until grep -qs '$1' screen; do sleep 0.2; done"; echo "$2"; }
        { answer 'Password for sudo' '${password}'; answer 'existing cluster?' y; } |
          script -qfec 'skein node add ssh://c ssh://bob@b ssh://root@a' screen`);
      t.notMatch(outcome.stdout, password, "the terminal does not show the password");
      t.match(outcome, { status: 0, stdout: /c: starting Skein.*as context default/s });
      t.equal(await daemon(), before);
    },
  );

  await t.test("saves a context that works without its first host", async (t) => {
    await a.cutPower();
    const nodes: readonly NodeView[] = await query("node ls");
    t.match(nodes.find((node) => node.isSelf)?.name, /^[bc]$/);
  });
});
