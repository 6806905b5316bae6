import { join } from "node:path";
import t, { type Test } from "tap";
import manifest from "../../package.json" with { type: "json" };
import { longPackagesMissing } from "../../scripts/test-tools.ts";
import type { Attention, StatusView } from "../../src/api/index.ts";
import { notLong } from "../long.ts";
import { type DebianMachine, DebianMachines } from "./debian-machine.ts";
import { shortDirectory } from "./directory.ts";
import { build, pack } from "./upgrade/packages.ts";

/** Faults whose remedies need a whole machine, with systemd and an engine of its own. */

const skip = notLong ?? longPackagesMissing() ?? false;

/** Engine and daemon have their data on one small disk. */
const install = `
  systemctl stop docker.socket docker
  mkdir /small /var/lib/skein && mount -t tmpfs -o size=500m tmpfs /small
  for own in docker skein; do mkdir -m 700 /small/$own && mount --bind /small/$own /var/lib/$own; done
  systemctl start docker
  npx -y ./skein.tgz install`;

/** A project has left an old, large build behind, and other files take the disk to 93 %. */
const fill = `
  cd hello && head -c 50M /dev/urandom >large
  printf 'FROM scratch\\nCOPY . /\\nCMD ["sh", "/serve"]\\n' >Dockerfile
  echo 'services: { web: { build: . } }' >compose.yaml
  skein up && rm large && skein up --build && skein down
  until [ -z "$(docker ps -aq)" ]; do sleep 0.5; done
  fallocate -l $((465 - $(df -m --output=used /small | tail -1)))M /small/other`;

const listed = (reason: string) => `skein status --json >status && grep -q '"${reason}"' status`;

async function toldOf(machine: DebianMachine, reason: string): Promise<Attention | undefined> {
  await machine.eventually(listed(reason));
  const { attention = [] } = JSON.parse(await machine.must("cat status")) as StatusView;
  return attention.find((each) => each.reason === reason);
}

async function mend(t: Test, machine: DebianMachine, item: Attention | undefined): Promise<void> {
  const { command = "false" } = item?.actions[0] ?? {};
  t.comment(`${command}: ${await machine.must(`script -qec '${command}' /dev/null <<<y`)}`);
  await machine.eventually(`skein status --json >status && ! grep -q '"${item?.reason}"' status`);
  t.pass("and it goes when that is typed");
}

t.test("what needs a person, on an installed machine", { skip, timeout: 1_500_000 }, async (t) => {
  const tarball = pack(await build(join(shortDirectory(t), "skein")), manifest.version);
  await using machines = new DebianMachines();
  const machine = await machines.add("a");
  await machine.copy(tarball, "/root/skein.tgz");
  await machine.must(install);

  await t.test("images fill the disk", async (t) => {
    await machine.must(fill);
    const item = await toldOf(machine, "disk_full");
    t.match(item?.cause, /^The disk of a is 9\d % full/);
    await mend(t, machine, item);
  });

  await t.test("Docker is stopped", async (t) => {
    await machine.must("systemctl stop docker.socket docker");
    const item = await toldOf(machine, "engine_silent");
    t.match(item?.cause, /^The container engine of a does not answer/);
    await mend(t, machine, item);
  });
});
