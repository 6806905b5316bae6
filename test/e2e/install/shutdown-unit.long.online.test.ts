import { cpSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { debianHostPackagesMissing } from "../../../scripts/test-tools.ts";
import { previousRelease } from "../../released/release.ts";
import { notLong } from "../../tier.ts";
import { DebianHosts } from "../debian-host.ts";
import { shortDirectory } from "../directory.ts";
import { build, buildOlder, pack, withNodeOf } from "../upgrade/packages.ts";

const options = { skip: notLong ?? debianHostPackagesMissing() ?? false, timeout: 900_000 };
t.setTimeout(options.timeout);

const isArmed = "systemctl is-active --quiet skein-shutdown";
const script =
  'trap "busybox sleep 2; echo stop >>/data/log; exit" TERM; echo start >>/data/log; busybox sleep 9999 & wait';
const project = JSON.stringify({
  name: "shop",
  services: {
    db: {
      image: "hello:1",
      command: ["sh", "-c", script],
      restart: "on-failure",
      volumes: ["data:/data"],
    },
  },
  volumes: { data: {} },
});

t.test("after an upgrade, the shutdown unit acts only at a shutdown", options, async (t) => {
  const directory = shortDirectory(t);
  const older = await buildOlder(join(directory, "older"), previousRelease.commit);
  if (older === undefined) throw new Error("This test needs the git history.");
  cpSync(process.execPath, join(older, `node_modules/node-linux-${process.arch}/bin/node`));
  await using hosts = new DebianHosts("server");
  const host = await hosts.add("a");
  await host.copy(older, "/root/older");
  const newer = await build(join(directory, "newer"));
  await host.copy(pack(newer, "9.0.0", withNodeOf(older)), "/root/newer.tgz");
  await host.must("apt-get install --yes libatomic1 nftables; older/bin/skein install");
  await host.must(`echo '${project}' | skein up -f -`);
  const readLog = () => host.eventually("skein exec shop/db busybox cat /data/log");
  const listShutdownEvents = async () =>
    (await host.must("skein events -A")).match(/NodeShuttingDown|NodeReturned/g) ?? [];

  await host.must("skein upgrade --yes ./newer.tgz --watch 1s");
  await host.eventually(isArmed);
  await host.eventually("systemctl cat skein | grep OOMScoreAdjust");
  t.match(await host.must("skein install"), "nothing to change");

  await host.must("systemctl restart skein-shutdown; systemctl restart skein");
  t.equal(await readLog(), "start", "restarts of the units stop no task");
  await host.eventually(isArmed);
  await host.must("systemctl restart docker; systemctl daemon-reload");
  const before = await readLog();
  t.strictSame(await listShutdownEvents(), []);

  await host.rebootFromInside();
  t.equal(await readLog(), `${before}\nstop\nstart`);
  await host.eventually("! skein node ls | grep shutdown");
  t.strictSame(await listShutdownEvents(), ["NodeShuttingDown", "NodeReturned"]);
  await host.eventually(isArmed);

  await host.must("older/bin/skein uninstall --yes");
  t.equal(await host.must("systemctl list-units --all --plain --no-legend 'skein*'"), "");
});
