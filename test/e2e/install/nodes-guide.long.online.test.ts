// Follows docs/how-to/nodes.md on Debian servers: they join over a VPN, which is a second network
// here, and one of them dies with a volume and is replaced.

import t from "tap";
import { debianHostPackagesMissing } from "../../../scripts/test-tools.ts";
import { shellQuote } from "../../../src/lib/index.ts";
import { findTranscriptRunBy } from "../../printed/transcripts/find.ts";
import { checkTranscript } from "../../printed/transcripts/report.ts";
import { runTranscript } from "../../printed/transcripts/run.ts";
import { notLong } from "../../tier.ts";
import { type DebianHost, DebianHosts } from "../debian-host.ts";
import { shortDirectory } from "../directory.ts";
import { addWorkstation, grantLogin, notAmd64, typeOn } from "./workstation.ts";

const options = { skip: notLong ?? debianHostPackagesMissing() ?? notAmd64, timeout: 1_200_000 };
t.setTimeout(options.timeout);

const compose = `name: shop
services:
  db:
    image: hello:1
    volumes: ["data:/data"]
    deploy:
      placement: {constraints: [node.labels.disk == ssd]}
      update_config: {monitor: 1s}
volumes: {data: {}}`;

/** Deploys a service with a row of data on n3, and backs it up to the workstation over SFTP. */
async function deployWithBackup(workstation: DebianHost, node: DebianHost): Promise<void> {
  const privateKey = await workstation.must(
    "cp .ssh/id_ed25519.pub .ssh/authorized_keys; cat .ssh/id_ed25519",
    "ann",
  );
  const hostKey = await workstation.must("cut -d' ' -f1,2 /etc/ssh/ssh_host_ed25519_key.pub");
  const secret = `RESTIC_PASSWORD=correct-horse
SSH_HOST_KEY=${hostKey}
SSH_PRIVATE_KEY="${privateKey}"`;
  await node.must(`echo ${shellQuote(compose)} >compose.yaml; echo ${shellQuote(secret)} >backup.env
    skein node label n3 disk=ssd
    skein up
    skein exec shop/db sh -c 'echo order >/data/row'
    skein secret set cluster-backup backup.env
    skein backup --to sftp:ann@${workstation.address}:/home/ann/backups --secret cluster-backup`);
}

t.test("the guide to nodes works as printed", options, async (t) => {
  await using pool = new DebianHosts("server", { privateMtu: 1280 });
  const [workstation, n1, n2, n3, replacement] = await Promise.all([
    addWorkstation(pool, shortDirectory(t)),
    pool.add("n1"),
    pool.add("n2"),
    pool.add("n3"),
    pool.add("replacement"),
  ]);
  await workstation.must("apt-get install --yes /home/ann/skein_*.deb");
  const servers = [n1, n2, n3];
  for (const server of servers) await grantLogin(workstation, server, server.name);
  for (const server of [...servers, replacement])
    await server.must(`iptables -I INPUT -d ${server.address} -p tcp --dport 7946 -j REJECT`);
  const replace: Record<string, string> = {};
  for (const [index, server] of servers.entries()) {
    replace[`100.64.0.${index + 1}`] = pool.privateAddressOf(server);
    replace[`10.0.0.${index + 1}`] = pool.privateAddressOf(server);
  }

  const loseServer = async () => {
    await deployWithBackup(workstation, n1);
    // A server without power sends nothing, while a killed container closes its connections.
    await n3.must("iptables -I OUTPUT -j DROP");
    await n3.cutPower();
    await n1.eventually("skein status | grep 'broken *shop/db'");
  };
  const deliverReplacement = async () => {
    await replacement.must("hostname n3");
    await workstation.must("sed -i '/^Host n3$/,+1d' .ssh/config", "ann");
    await grantLogin(workstation, replacement, "n3");
  };
  const checkRestored = async () => {
    t.equal(await n1.eventually("skein exec shop/db busybox cat /data/row"), "order");
  };

  const transcript = findTranscriptRunBy(import.meta.filename, "docs/how-to/nodes.md");
  // The section on VPNs creates the cluster that the others use.
  const { vpn = [], others = [] } = Object.groupBy(transcript.blocks, ({ section }) =>
    section.includes("WireGuard") ? "vpn" : "others",
  );
  const results = await runTranscript([...vpn, ...others], {
    type: typeOn(workstation),
    context: undefined,
    replace,
    repeatReadOnlyMs: 60_000,
    rules: [
      { prose: /See what is down/, before: [loseServer] },
      { prose: /Add the new server/, before: [deliverReplacement] },
      { command: /^skein volume restore /, after: [checkRestored] },
    ],
  });
  checkTranscript(t, transcript, results);
});
