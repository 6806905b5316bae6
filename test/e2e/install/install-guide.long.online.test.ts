// Follows docs/how-to/install.md on Debian servers, with the real cloud-init and Ansible.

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

const transcript = findTranscriptRunBy(import.meta.filename, "docs/how-to/install.md");
// Both ways to install need servers without Skein.
const { overSsh = [], onServers = [] } = Object.groupBy(transcript.blocks, ({ section }) =>
  section === "Install over SSH" ? "overSsh" : "onServers",
);

/**
 * cloud-init reads its user data from a local folder, and asks no metadata service. It runs only
 * the modules for the guide's keys, because others would configure the real host's disks.
 */
const cloudInitSettings = `datasource_list: [NoCloud]
network: {config: disabled}
cloud_init_modules: [write_files]
cloud_config_modules: [runcmd]
cloud_final_modules: [package_update_upgrade_install, scripts_user]`;

async function bootWithCloudInit(server: DebianHost, userData: string): Promise<void> {
  await server.must(`mkdir -p /etc/cloud/cloud.cfg.d /var/lib/cloud/seed/nocloud
    echo ${shellQuote(cloudInitSettings)} >/etc/cloud/cloud.cfg.d/99-test.cfg
    cd /var/lib/cloud/seed/nocloud
    echo 'instance-id: ${server.name}' >meta-data; echo ${shellQuote(userData)} >user-data
    apt-get install --yes cloud-init
    cloud-init schema --config-file user-data`);
  await server.reboot();
  const { status, stdout } = await server.shell("cloud-init status --wait --long");
  if (status === 0) return;
  throw new Error(`${stdout}\n${await server.must("cat /var/log/cloud-init-output.log")}`);
}

async function addHosts(pool: DebianHosts, directory: string) {
  const [workstation, ...servers] = await Promise.all([
    addWorkstation(pool, directory),
    pool.add("n1"),
    pool.add("n2"),
    pool.add("n3"),
  ]);
  const addresses = servers.map(({ address }, index) => [`10.0.0.${index + 1}`, address]);
  const replace: Record<string, string> = Object.fromEntries(addresses);
  return { workstation, servers, replace };
}

t.test("one command installs three servers over SSH", options, async (t) => {
  await using pool = new DebianHosts("server");
  const { workstation, servers, replace } = await addHosts(pool, shortDirectory(t));
  await workstation.must("apt-get install --yes /home/ann/skein_*.deb");
  for (const server of servers) await grantLogin(workstation, server, server.name);
  const type = typeOn(workstation);
  const results = await runTranscript(overSsh, { type, context: undefined, replace });
  checkTranscript(t, { ...transcript, name: `${transcript.name}#ssh` }, results);
});

t.test("servers are installed by hand, by cloud-init and by Ansible", options, async (t) => {
  await using pool = new DebianHosts("server");
  const { workstation, servers, replace } = await addHosts(pool, shortDirectory(t));
  const [n1, n2, n3] = servers;
  const packageUrl = `http://${workstation.address}:8000/skein.deb`;
  await workstation.must(`mkdir /srv/files; cp /home/ann/skein_*.deb /srv/files/skein.deb
    systemd-run busybox httpd -f -p 8000 -h /srv/files`);
  await Promise.all([
    workstation.must("apt-get install --yes ansible-core"),
    n1.must(`curl -fsS --retry-connrefused --retry 5 -o /tmp/skein.deb ${packageUrl}
      apt-get install --yes /tmp/skein.deb`),
    // Cloud images come with these, which Ansible needs.
    n3.must("apt-get install --yes python3-apt"),
    grantLogin(workstation, n3, "n3"),
  ]);
  await workstation.must("apt-get install --yes /home/ann/skein_*.deb");
  await grantLogin(workstation, n1, "n1");

  const type = typeOn(workstation, servers);
  /** Copies the token from the output into the reader's file. */
  const typeAndKeepToken: typeof type = async (line, typeOptions) => {
    const outcome = await type(line, typeOptions);
    const token = /^skein1_\S+$/m.exec(outcome.output)?.[0];
    if (token !== undefined) await workstation.must(`echo ${token} >join.token`, "ann");
    return outcome;
  };
  const createServer = async () => {
    const pasteToken = 'sed "s/PASTE_THE_TOKEN/$(cat join.token)/" user-data';
    await bootWithCloudInit(n2, await workstation.must(pasteToken, "ann"));
  };
  const results = await runTranscript(onServers, {
    type: typeAndKeepToken,
    context: undefined,
    replace: { ...replace, "https://files.example.com/skein.deb": packageUrl },
    repeatReadOnlyMs: 60_000,
    rules: [
      { prose: /Create the server, and paste/, before: [createServer] },
      { command: /^ansible-playbook /, rewrite: (_, line) => `LC_ALL=C.UTF-8 ${line}` },
    ],
  });
  checkTranscript(t, transcript, results);
});
