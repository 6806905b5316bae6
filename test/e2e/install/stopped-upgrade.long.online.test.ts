// Follows the guide's stopped upgrade on hosts with systemd, one after the other.

import { cpSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { debianHostPackagesMissing } from "../../../scripts/test-tools.ts";
import { releases } from "../../released/release.ts";
import { notLong } from "../../tier.ts";
import { DebianHosts } from "../debian-host.ts";
import { shortDirectory } from "../directory.ts";
import { build, buildOlder } from "../upgrade/packages.ts";

const options = { skip: notLong ?? debianHostPackagesMissing() ?? false, timeout: 900_000 };
t.setTimeout(options.timeout);

t.test("install refuses to replace a running 0.5, and takes a stopped one", options, async (t) => {
  const directory = shortDirectory(t);
  const older = await buildOlder(join(directory, "older"), releases["0.5"].commit);
  if (older === undefined) throw new Error("This test needs the git history.");
  const newer = await build(join(directory, "newer"));
  for (const root of [older, newer])
    cpSync(process.execPath, join(root, `node_modules/node-linux-${process.arch}/bin/node`));
  await using pool = new DebianHosts("server");
  const hosts = await Promise.all([pool.add("a"), pool.add("b"), pool.add("c")]);
  const [a, b, c] = hosts;
  for (const host of hosts) {
    await host.copy(older, "/root/older");
    await host.copy(newer, "/root/newer");
    await host.must("apt-get install --yes libatomic1 nftables");
    const token = host === a ? undefined : await a.must("skein token create");
    const joining = token === undefined ? "" : `--join ${a.address} --token ${token}`;
    await host.must(`older/bin/skein install ${joining}`);
  }
  await a.eventually("skein status | grep '3 of 3 voters'");

  t.match(await a.shell("newer/bin/skein install"), {
    status: 7,
    stderr: /Nothing was changed\.\nEither .* Or stop the daemon/,
  });
  t.equal(await a.must("skein --version"), releases["0.5"].version);

  await c.cutPower();
  for (const host of [a, b]) await host.must("systemctl stop skein");
  t.match(await a.must("newer/bin/skein install"), /start this release on (?:b, c|c, b)\./);
  t.match(await b.must("newer/bin/skein install"), /runs on b, in a cluster of 3 nodes/);

  await c.reboot();
  await c.eventually("journalctl --unit skein | grep 'Upgrade it'");
  await c.must("systemctl stop skein; newer/bin/skein install");
  await a.eventually("skein status | grep '^quorum  *3 of 3 voters'");
});
