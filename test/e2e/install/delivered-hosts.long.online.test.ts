import t from "tap";
import { debianHostPackagesMissing } from "../../../scripts/test-tools.ts";
import { needrestartExceptionPath } from "../../../src/lib/io/needrestart.ts";
import { dockerSnapUnit } from "../../../src/lib/io/service-unit.ts";
import { notLong } from "../../tier.ts";
import { DebianHosts } from "../debian-host.ts";
import { shortDirectory } from "../directory.ts";
import { build } from "../upgrade/packages.ts";
import { grantLogin } from "./workstation.ts";

/** A Debian host that is given the traits of other distributions: a snap, needrestart, sudo's path. */

const options = { skip: notLong ?? debianHostPackagesMissing() ?? false, timeout: 900_000 };
t.setTimeout(options.timeout);

const nodeFolder = `node_modules/node-linux-${process.arch}/bin`;
const startSnap = `systemd-run --unit=${dockerSnapUnit} sleep infinity`;
const stopSnap = `systemctl stop ${dockerSnapUnit}`;
const findTraces = "find /etc /usr/bin /usr/local /var/lib -maxdepth 3 -name 'skein*' -prune";

t.test("hosts as they are delivered", options, async (t) => {
  await using pool = new DebianHosts("server");
  const host = await pool.add("a");
  await host.copy(await build(shortDirectory(t)), "/opt/skein");
  await host.must(`mkdir -p /opt/skein/${nodeFolder}`);
  await host.copy(process.execPath, `/opt/skein/${nodeFolder}/node`);
  await host.must(`chmod -R a+rX /opt/skein
    apt-get install --yes libatomic1 nftables
    mkdir -p /etc/needrestart/conf.d
    echo 'Defaults secure_path=/sbin:/bin:/usr/sbin:/usr/bin' >/etc/sudoers.d/path`);
  await host.must("ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519", "ann");
  await grantLogin(host, host, "a");
  const install = "sudo /opt/skein/bin/skein install --issuer local";

  await t.test("Docker from a snap is refused before anything changes", async (t) => {
    await host.must(startSnap);
    t.match(await host.shell(install, "ann"), { status: 2, stderr: "installed as a snap" });
    t.match(await host.shell("/opt/skein/bin/skein node add ssh://a --install-missing", "ann"), {
      status: 1,
      stderr: /No host was changed.*ssh:\/\/a: Docker is installed as a snap/s,
    });
    t.equal(await host.must(findTraces), "");
    await host.must(stopSnap);
  });

  await host.must(install, "ann");

  await t.test("sudo finds the command without /usr/local/bin on its path", async (t) => {
    t.match(await host.must("sudo skein install", "ann"), "nothing to change");
  });

  await t.test("needrestart gets an exception, also if it is installed later", async (t) => {
    const isExempt = `perl -e 'do "${needrestartExceptionPath}";
      print $nrconf{override_rc}{$_} for grep { "skein.service" =~ $_ } keys %{$nrconf{override_rc}}'`;
    t.equal(await host.must(isExempt), "0");
    await host.must(`rm ${needrestartExceptionPath}; systemctl restart skein`);
    await host.eventually(`[ -e ${needrestartExceptionPath} ]`);
    t.equal(await host.must(isExempt), "0");
  });

  await t.test("a node that already runs on the snap only gets a warning", async (t) => {
    await host.must(startSnap);
    t.match(await host.shell(install, "ann"), { status: 0, stderr: /warning: .* as a snap/ });
    await host.must(stopSnap);
  });

  await t.test("doctor reports an engine that cannot see the data directory", async (t) => {
    t.notMatch(await host.eventually("skein doctor"), "cannot see");
    await host.must(`mkdir /etc/systemd/system/docker.service.d
      printf '[Service]\\nTemporaryFileSystem=/var/lib/skein\\n' >/etc/systemd/system/docker.service.d/hide.conf
      systemctl daemon-reload; systemctl restart docker`);
    t.match(await host.eventually("skein doctor | grep 'cannot see'"), "engine on a cannot see");
    await host.must("rm -r /etc/systemd/system/docker.service.d");
  });

  await t.test("the shutdown unit runs a program that SELinux allows, and works", async (t) => {
    await host.eventually("systemctl is-active --quiet skein-shutdown");
    t.match(await host.must("systemctl show -p ExecStop skein-shutdown"), "path=/usr/bin/env ");
    await host.rebootFromInside();
    t.match(await host.eventually("skein events -A | grep NodeShuttingDown"), "NodeShuttingDown");
  });

  await t.test("uninstall removes the link and the exception", async (t) => {
    await host.must("sudo skein uninstall --yes", "ann");
    t.equal(await host.must(findTraces), "/var/lib/skein");
  });
});
